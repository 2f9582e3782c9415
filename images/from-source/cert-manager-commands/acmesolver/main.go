// Acmesolver responds to one HTTP-01 challenge. It is a binary of its own, because its pods get little memory.
package main

import (
	"flag"

	"github.com/cert-manager/cert-manager/pkg/issuer/acme/http/solver"
	"k8s.io/klog/v2"
)

func main() {
	var server solver.HTTP01Solver
	flag.IntVar(&server.ListenPort, "listen-port", 8089, "the port of the HTTP server")
	flag.StringVar(&server.Domain, "domain", "", "the name that is validated")
	flag.StringVar(&server.Token, "token", "", "the last part of the challenge's path")
	flag.StringVar(&server.Key, "key", "", "the response")
	flag.Parse()
	klog.Exit(server.Listen(klog.Background()))
}

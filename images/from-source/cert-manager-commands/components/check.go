package main

import (
	"context"
	"os"
	"time"

	"github.com/cert-manager/cert-manager/pkg/util/cmapichecker"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
)

// runCheck waits until the API server accepts cert-manager's objects, which needs the webhook and its injected CA.
func runCheck(ctx context.Context) error {
	timeout := pflag.Duration("wait", time.Minute, "how long to wait")
	verbose := pflag.BoolP("v", "v", false, "log each failed attempt")
	pflag.Parse()
	config, err := ctrl.GetConfig()
	if err != nil {
		return err
	}
	checker, err := cmapichecker.New(config, os.Getenv("POD_NAMESPACE"))
	if err != nil {
		return err
	}
	return wait.PollUntilContextTimeout(ctx, time.Second, *timeout, true, func(ctx context.Context) (bool, error) {
		err := checker.Check(ctx)
		if err != nil && *verbose {
			klog.Info(err)
		}
		return err == nil, nil
	})
}

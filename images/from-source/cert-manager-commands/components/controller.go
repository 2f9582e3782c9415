package main

import (
	"context"
	"fmt"
	"net"

	config "github.com/cert-manager/cert-manager/internal/apis/config/controller"
	defaults "github.com/cert-manager/cert-manager/internal/apis/config/controller/v1alpha1"
	"github.com/cert-manager/cert-manager/pkg/controller"
	"github.com/cert-manager/cert-manager/pkg/controller/configfile"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/acme"
	dns "github.com/cert-manager/cert-manager/pkg/issuer/acme/dns/util"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/ca"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/selfsigned"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/vault"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/venafi"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/manager"
)

// Decoding an empty configuration yields cert-manager's own defaults.
const emptyConfiguration = `{"apiVersion": "controller.config.cert-manager.io/v1alpha1", "kind": "ControllerConfiguration"}`

func runController(ctx context.Context) error {
	file := configfile.New()
	if err := file.DecodeAndConfigure([]byte(emptyConfiguration)); err != nil {
		return err
	}
	options := optionsWithFlags(file.Config)
	// The controllers have their own metrics server.
	noMetrics := "0"
	elected, err := newManager("cert-manager-controller", nil, &noMetrics)
	if err != nil {
		return err
	}
	if err := elected.AddHealthzCheck("ping", healthz.Ping); err != nil {
		return err
	}
	if err := elected.Add(manager.RunnableFunc(func(ctx context.Context) error { return lead(ctx, *options, file.Config) })); err != nil {
		return err
	}
	return elected.Start(ctx)
}

// optionsWithFlags returns options that start with the values of the configuration, and that the flags write to.
func optionsWithFlags(from *config.ControllerConfiguration) *controller.ContextOptions {
	to, solver, shim := &controller.ContextOptions{}, from.ACMEHTTP01Config, from.IngressShimConfig
	to.KubernetesAPIQPS, to.KubernetesAPIBurst = from.KubernetesAPIQPS, from.KubernetesAPIBurst
	to.ClusterIssuerAmbientCredentials = from.ClusterIssuerAmbientCredentials
	to.HTTP01SolverResourceRequestCPU = resource.MustParse(solver.SolverResourceRequestCPU)
	to.HTTP01SolverResourceRequestMemory = resource.MustParse(solver.SolverResourceRequestMemory)
	to.HTTP01SolverResourceLimitsCPU = resource.MustParse(solver.SolverResourceLimitsCPU)
	to.HTTP01SolverResourceLimitsMemory = resource.MustParse(solver.SolverResourceLimitsMemory)
	to.ACMEHTTP01SolverRunAsNonRoot = solver.SolverRunAsNonRoot
	to.DNS01CheckAuthoritative, to.DNS01Nameservers = true, dns.RecursiveNameservers
	to.DNS01CheckRetryPeriod = from.ACMEDNS01Config.CheckRetryPeriod
	to.DefaultAutoCertificateAnnotations = shim.DefaultAutoCertificateAnnotations
	to.CopiedAnnotationPrefixes = from.CopiedAnnotationPrefixes
	to.CertificateRequestMinimumBackoffDuration = from.CertificateRequestMinimumBackoffDuration
	to.CertificateRequestMaximumBackoffDuration = from.CertificateRequestMaximumBackoffDuration
	pflag.StringVar(&to.ClusterResourceNamespace, "cluster-resource-namespace", from.ClusterResourceNamespace, "where ClusterIssuers have their Secrets")
	pflag.StringVar(&to.HTTP01SolverImage, "acme-http01-solver-image", solver.SolverImage, "the image that responds to challenges")
	pflag.StringVar(&to.DefaultIssuerName, "default-issuer-name", shim.DefaultIssuerName, "the issuer of Ingresses that name none")
	pflag.StringVar(&to.DefaultIssuerKind, "default-issuer-kind", shim.DefaultIssuerKind, "the kind of that issuer")
	pflag.StringVar(&to.DefaultIssuerGroup, "default-issuer-group", shim.DefaultIssuerGroup, "the API group of that issuer")
	pflag.IntVar(&to.MaxConcurrentChallenges, "max-concurrent-challenges", from.MaxConcurrentChallenges, "how many challenges run at once")
	pflag.BoolVar(&to.EnableOwnerRef, "enable-certificate-owner-ref", from.EnableCertificateOwnerRef, "delete a Secret with its Certificate")
	return to
}

// lead runs the default controllers until the context ends or one of them fails.
func lead(ctx context.Context, options controller.ContextOptions, settings *config.ControllerConfiguration) error {
	group, ctx := errgroup.WithContext(ctx)
	factory, err := controller.NewContextFactory(ctx, options)
	if err != nil {
		return err
	}
	for _, name := range defaults.DefaultEnabledControllers {
		built, err := controller.Known()[name](factory)
		if err != nil {
			return fmt.Errorf("failed to create the controller %s: %w", name, err)
		}
		group.Go(func() error { return built.Run(settings.NumberOfConcurrentWorkers, ctx) })
	}
	shared, err := factory.Build()
	if err != nil {
		return err
	}
	listers := shared.SharedInformerFactory.Certmanager().V1()
	shared.Metrics.SetupCertificateCollector(listers.Certificates().Lister())
	shared.Metrics.SetupIssuerCollector(listers.Issuers().Lister())
	shared.Metrics.SetupClusterIssuerCollector(listers.ClusterIssuers().Lister())
	// Only the informers that a controller has asked for by now are started.
	shared.SharedInformerFactory.Start(ctx.Done())
	shared.KubeSharedInformerFactory.Start(ctx.Done())
	shared.HTTP01ResourceMetadataInformersFactory.Start(ctx.Done())
	listener, err := net.Listen("tcp", settings.MetricsListenAddress)
	if err != nil {
		return err
	}
	metrics := manager.Server{Name: "metrics", Server: shared.Metrics.NewServer(listener), Listener: listener}
	group.Go(func() error { return metrics.Start(ctx) })
	return group.Wait()
}

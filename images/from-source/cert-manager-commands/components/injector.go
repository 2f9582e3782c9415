package main

import (
	"context"
	"errors"

	"github.com/cert-manager/cert-manager/pkg/api"
	"github.com/cert-manager/cert-manager/pkg/controller/cainjector"
	"github.com/spf13/pflag"
	extensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/client-go/kubernetes/scheme"
	registration "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
)

func runInjector(ctx context.Context) error {
	kinds := scheme.Scheme
	if err := errors.Join(api.AddToScheme(kinds), extensions.AddToScheme(kinds), registration.AddToScheme(kinds)); err != nil {
		return err
	}
	metricsAddress := pflag.String("metrics-listen-address", ":9402", "the address of the metrics, or 0 for none")
	manager, err := newManager("cert-manager-cainjector-leader-election", kinds, metricsAddress)
	if err != nil {
		return err
	}
	options := cainjector.SetupOptions{EnableCertificatesDataSource: true, EnabledReconcilersFor: map[string]bool{
		cainjector.APIServiceName:                     true,
		cainjector.CustomResourceDefinitionName:       true,
		cainjector.MutatingWebhookConfigurationName:   true,
		cainjector.ValidatingWebhookConfigurationName: true,
	}}
	if err := cainjector.RegisterAllInjectors(ctx, manager, options); err != nil {
		return err
	}
	return manager.Start(ctx)
}

// Components runs the component of cert-manager whose name it was started with. It rejects the flags that it does not implement.
package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/cert-manager/cert-manager/pkg/logs"
	"github.com/cert-manager/cert-manager/pkg/util"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/runtime"
	logsapi "k8s.io/component-base/logs/api/v1"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

func main() {
	components := map[string]func(context.Context) error{
		"cainjector":      runInjector,
		"controller":      runController,
		"startupapicheck": runCheck,
		"webhook":         runWebhook,
	}
	run, found := components[filepath.Base(os.Args[0])]
	if !found {
		klog.Exitf("%s is not a component of cert-manager", os.Args[0])
	}
	logs.InitLogs()
	ctrl.SetLogger(logs.Log)
	if err := run(logs.NewContext(ctrl.SetupSignalHandler(), logs.Log)); err != nil {
		klog.Exit(err)
	}
}

// newManager parses the flags, and returns a manager that starts its work when it has the Lease of this name.
func newManager(lease string, scheme *runtime.Scheme, metricsAddress *string) (ctrl.Manager, error) {
	logging := logsapi.NewLoggingConfiguration()
	logs.AddFlagsNonDeprecated(logging, pflag.CommandLine)
	namespace := pflag.String("leader-election-namespace", "kube-system", "the namespace of the Lease")
	pflag.Parse()
	if err := logs.ValidateAndApply(logging); err != nil {
		return nil, err
	}
	config, err := ctrl.GetConfig()
	if err != nil {
		return nil, err
	}
	// The name of the field manager comes from the user agent.
	return ctrl.NewManager(util.RestConfigWithUserAgent(config, filepath.Base(os.Args[0])), ctrl.Options{
		Scheme:                        scheme,
		LeaderElection:                true,
		LeaderElectionID:              lease,
		LeaderElectionNamespace:       *namespace,
		LeaderElectionReleaseOnCancel: true,
		Metrics:                       server.Options{BindAddress: *metricsAddress},
		HealthProbeBindAddress:        ":9403",
		LivenessEndpointName:          "/livez",
	})
}

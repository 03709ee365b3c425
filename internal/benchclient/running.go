package benchclient

import (
	"context"
	"fmt"
	"runtime/debug"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Kinds are the operations that are safe on a user's cluster.
var Kinds = []load.Kind{
	load.Put, load.Get, load.GetLease, load.GetLocal, load.Range, load.Txn,
	load.Append, load.AppendLeader, load.LogRead, load.LogGet, load.Tail,
}

// Running is a benchmark system for a cluster that is already running. It has the names of the
// store group, the log group and, optionally, the cluster. Only the caller's process is measured.
// It writes keys that begin with load.KeyPrefix, and does not delete them.
type Running struct {
	Endpoints           []string
	Cluster, Group, Log string
	// TLS and Token are as in client.Options.
	TLS   *secure.Identity
	Token string
}

// Info describes the system.
func (r *Running) Info() load.Info {
	return load.Info{Name: "running", Version: "client " + Version(), Flushes: "a quorum, fdatasync", Durable: true,
		Settings: []string{
			fmt.Sprintf("endpoints: %v", r.Endpoints),
			fmt.Sprintf("%d clients share the callers; costs are those of the clients alone",
				load.Setup{}.RemoteClients()),
		},
		Shapes: []load.Shape{load.Running},
		Kinds:  Kinds}
}

// Start connects to the cluster. Setup.Dir is not used.
func (r *Running) Start(_ context.Context, setup load.Setup) (load.Cluster, error) {
	if setup.Shape != load.Running || setup.Groups > 1 {
		return nil, load.ErrUnsupported
	}
	calls, err := Dial(client.Options{
		Endpoints: r.Endpoints, Cluster: r.Cluster, Group: r.Group, Agent: "ledgerkv-bench", TLS: r.TLS, Token: r.Token,
	}, setup.RemoteClients(), r.Log)
	if err != nil {
		return nil, err
	}
	return calls, nil
}

// Version returns the version of this build: the module's version, or the revision of the source tree.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	version := info.Main.Version
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && (version == "" || version == "(devel)") {
			version = s.Value[:min(12, len(s.Value))]
		}
	}
	return version
}

package connect

import (
	"flag"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ReadFlags are the flags of the verbs that read. They select the read level and the node to ask.
type ReadFlags struct {
	local, lease bool
	atLeast      uint64
	staleness    time.Duration
}

// Define declares the flags. --nearest is stored in conn.
func (r *ReadFlags) Define(flags *flag.FlagSet, conn *Flags) {
	flags.BoolVar(&r.local, "local", false,
		"read the contacted node's state, even if it is stale; the read may still need a leader if "+
			"the node has restarted after a crash, or if authentication is enabled")
	flags.BoolVar(&r.lease, "lease", false,
		"if the leader holds a leader lease, let it answer without contacting a quorum; see docs/reference/configuration.md")
	flags.Uint64Var(&r.atLeast, "at-least", 0,
		"accept stale data, but wait until the contacted node has reached this `revision`")
	flags.DurationVar(&r.staleness, "max-staleness", 0,
		"accept data that is stale by at most this `duration`; see docs/reference/guarantees.md")
	flags.BoolVar(&conn.nearest, "nearest", false,
		"prefer to read from the first endpoint listed, even if it is not the leader; consistency is not affected")
}

// Level returns the read level that the flags select. At most one of them may be set.
func (r *ReadFlags) Level(call *cli.Call) (client.ReadLevel, error) {
	level, given := client.Linearizable, 0
	for _, x := range []struct {
		flag  string
		level client.ReadLevel
		off   bool
	}{
		{"local", client.Local, !r.local}, {"lease", client.Lease, !r.lease},
		{"at-least", client.AtLeastRevision(model.Revision(r.atLeast)), false},
		{"max-staleness", client.MaxStaleness(r.staleness), false},
	} {
		if call.AnyGiven(x.flag) && !x.off {
			level, given = x.level, given+1
		}
	}
	if given > 1 {
		return level, cli.Misuse("expected one of --local, --lease, --at-least and --max-staleness, found %d of them",
			given)
	}
	if err := level.Validate(); err != nil {
		return level, cli.Misuse("%v", err)
	}
	return level, nil
}

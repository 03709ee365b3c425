package replica_test

import (
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

func init() {
	replica.OpenInstance = func(opts config.Options) (*replica.Runtime, replica.Instance, func(), error) {
		n, err := instance.Open(opts)
		if err != nil {
			return nil, nil, nil, err
		}
		return n.Runtime, n, n.Harness().Tick, nil
	}
}

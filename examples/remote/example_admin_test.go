package remote_test

import (
	"context"
	"fmt"
	"log"

	"github.com/ledgerkv/ledgerkv/kv/access"
)

// Raise a quota without overwriting another administrator's concurrent change.
func Example_updateAccess() {
	c, stop := connect()
	defer stop()
	ctx := context.Background()

	raise := func(state *access.State) ([]access.Change, error) {
		quota := access.Quota{Prefix: []byte("jobs/")}
		for _, q := range state.Quotas() {
			if string(q.Prefix) == "jobs/" {
				quota = q
			}
		}
		quota.MaxKeys += 1000
		return []access.Change{access.SetQuota(quota)}, nil
	}
	for range 2 {
		if err := c.UpdateAccess(ctx, raise); err != nil {
			log.Fatal(err)
		}
	}

	state, _, err := c.Access(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(state.Quotas()[0].MaxKeys)
	// Output: 2000
}

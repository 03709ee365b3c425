package restores

import (
	"context"
	"crypto/sha512"
	"fmt"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// These replacements have more ID counters than fit into an entry of the catalog.

const repeatedID violation = "a replica has a counter below an ID that was handed out"

// The counters sort before the tenant's items, and need two parts.
const (
	countersPrefix = "-"
	numberedTables = 1000
)

// drawIDs does what NextID does, for all tables.
func (x *tenant) drawIDs() {
	const perTxn = 50 // The segments are small.
	for first := 0; first < numberedTables; first += perTxn {
		var draw model.Txn
		for i := first; i < first+perTxn; i++ {
			table := fmt.Sprintf("%s%.60x", countersPrefix, sha512.Sum512(fmt.Append(nil, i)))
			draw.Compares = append(draw.Compares, model.CreateRevision(tablecatalog.HoldKey(table)).Equals(0))
			draw.Success = append(draw.Success, model.Add(tablecatalog.CounterKey(table), 1))
		}
		x.await(noService, "drawing IDs", func(ctx context.Context) error {
			_, err := x.anyHost().DB(tenantName).Txn(ctx, draw)
			return err
		})
	}
}

// checkCounters checks that each replica of the present store has every counter.
func (x *tenant) checkCounters() {
	for _, m := range x.running() {
		store := m.host.Load().Store(tenantName)
		if store == nil {
			continue
		}
		x.await(noService, "reading the counters on "+m.name, func(ctx context.Context) error {
			page, err := store.Range(ctx, kv.RangeOptions{Prefix: []byte(countersPrefix), Limit: 10000, MaxBytes: 8 << 20})
			found := 0
			for _, item := range page.Items {
				if tablecatalog.CounterOf(item.Key) != "" && tablecatalog.LastID(item.Value) > 0 {
					found++
				}
			}
			if err == nil && found != numberedTables {
				x.failf(repeatedID, "%s has %d of %d counters", m.name, found, numberedTables)
			}
			return err
		})
	}
}

func TestEveryReplicaBeginsWithAllCounters(t *testing.T) {
	for _, at := range []trap{
		{step: swap, fault: callerCrash, lasts: time.Second},
		{step: swapped, fault: callerCrash, lasts: time.Second},
		{step: swapped, fault: blackout, lasts: time.Second},
		{step: opening, fault: diskLoss, lasts: time.Second},
	} {
		t.Run(fmt.Sprint(at.fault, " at ", at.step), func(t *testing.T) {
			r := newRun(1)
			r.simulateTenant(t, fourNodes, func(x *tenant) {
				x.drawIDs()
				x.replace(x.moments[0], false, []trap{at})
				x.checkCounters()
			})
			r.requireStruck(t, []trap{at})
		})
	}
}

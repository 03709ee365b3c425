package kvmachine_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// BenchmarkApplyAppends applies appends of 1 KiB in batches of 256, including the making and applying
// of their index entries.
func BenchmarkApplyAppends(b *testing.B) {
	for _, engine := range engines {
		for _, streams := range []int{1, 100_000} {
			b.Run(fmt.Sprintf("%s/%d", engine.name, streams), func(b *testing.B) {
				m := engine.open(b)
				entries, results := make([]statemachine.Entry, 0, 257), make([]statemachine.Result, 257)
				index, position := statemachine.Index(0), raft.Position(0)
				add := func(body []byte) {
					index, position = index+1, position+raft.Position(len(body))
					entries = append(entries, statemachine.Entry{
						Index: index, Format: kvmachine.FormatStreams, Body: body, Position: position - raft.Position(len(body))})
				}
				bodies := make([][]byte, streams)
				for i := range bodies {
					bodies[i] = kvmachine.AppendTxn(nil, model.Do(model.Append(fmt.Sprint("s", i), make([]byte, 1024))))
				}
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					if add(bodies[i%streams]); len(entries) < 256 {
						continue
					}
					if kvmachine.StreamTotals(m).Pending >= 2048 {
						add(kvmachine.IndexEntry(m))
					}
					require.NoError(b, m.Apply(entries, index, results[:len(entries)]))
					entries = entries[:0]
				}
			})
		}
	}
}

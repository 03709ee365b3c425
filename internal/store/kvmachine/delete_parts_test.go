package kvmachine_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// One command removes so many keys and no more, the first ones, and says where the rest begins; on
// every engine the same. A transaction is not divided.
func TestADeleteOfARangeIsBounded(t *testing.T) {
	t.Parallel()
	for _, engine := range engines {
		t.Run(engine.name, func(t *testing.T) {
			m := engine.open(t)
			const more = 3
			fillKeys(t, m, "k", kvlimit.MaxDeleteKeys+more)
			fillKeys(t, m, "l", 1)
			before := m.Revision()
			part := apply(t, m, kvmachine.AppendDeleteRange(nil, b("k"), b("l")))
			last := fmt.Appendf(nil, "k%06d", kvlimit.MaxDeleteKeys-1)
			require.Equal(t, kvmachine.DeletedPart{Keys: kvlimit.MaxDeleteKeys, Next: append(last, 0)}, part.Data)
			require.Equal(t, uint64(before+1), part.Value)
			rest := apply(t, m, kvmachine.AppendDeleteRange(nil, part.Data.(kvmachine.DeletedPart).Next, b("l")))
			require.Equal(t, kvmachine.Deleted(more), rest.Data)
			require.Equal(t, uint64(before+2), rest.Value)

			fillKeys(t, m, "k", kvlimit.MaxDeleteKeys+more)
			require.EqualValues(t, kvlimit.MaxDeleteKeys+more,
				txn(t, m, model.Do(model.DeletePrefix(b("k")))).Results[0].Deleted)
			left, err := m.Range(t.Context(), model.RangeOptions{CountOnly: true})
			require.NoError(t, err)
			require.Equal(t, 1, left.Count)
		})
	}
}

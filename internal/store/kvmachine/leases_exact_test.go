package kvmachine

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestALeaseThatOvertakesAReadingGetsItsWholeTTL(t *testing.T) {
	t.Parallel()
	for _, reading := range []uint64{clockSlack - 1, clockSlack, 400} {
		for format, left := range map[uint32]int{FormatExactLeases - 1: 0, FormatExactLeases: 1} {
			m := newFed(t)
			m.ok(AppendGrant(nil, 1, time.Second+900*time.Microsecond)) // 2.9 ms after the reading
			require.NoError(t, m.refusalIn(format, AppendClock(nil, reading)))
			require.NoError(t, m.refusalIn(format, AppendClock(nil, reading+1003)))
			require.Len(t, m.Leases(), left)
			m.ok(AppendClock(nil, reading+1004))
			require.Empty(t, m.Leases())
		}
	}
}

func TestAFullLeaseOverwritesItsOwnKeys(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 1, time.Hour))
	m.ok(AppendGrant(nil, 2, time.Hour))
	m.put("0", 1)
	for i := 1; i < kvlimit.MaxLeaseKeys-1; i++ {
		m.leases.bind([]byte(strconv.Itoa(i)), 0, 1)
	}
	m.refused(AppendTxn(nil, model.Do(leased("a", 1), leased("b", 1))), model.ErrTooLarge)
	m.ok(AppendTxn(nil, model.Do(leased("0", 1), leased("a", 1), leased("b", 2))))
	m.put("a", 1)
	m.refused(AppendSingle(nil, leased("b", 1)), model.ErrTooLarge)
	require.ErrorIs(t, m.refusalIn(FormatExactLeases-1, AppendSingle(nil, leased("a", 1))), model.ErrTooLarge)
}

func TestARevivedLeaseRefusesSessionWritesAfterAReload(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	revival := AppendRevival(nil, 1, time.Hour, session.Owner{})
	require.ErrorIs(t, m.refusalIn(FormatExactLeases-1, revival), model.ErrUnsupported)
	m.ok(revival)
	m = fed{NewMachine(m.engine), t}
	m.refused(inOne(AppendPut(nil, []byte("k"), nil), 1, 1, 1), kvop.ErrMalformed)
	m.put("k", 1)
}

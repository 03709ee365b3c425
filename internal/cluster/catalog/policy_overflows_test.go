package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// balancingFleet has begun to move one of four groups to the empty node a4.
func balancingFleet(t *testing.T) *fleet {
	f := newFleet(t, 3, "a1 a2 a3 a4?")
	for _, name := range []string{"g", "h", "i", "j"} {
		f.place(name, "a1", "a2", "a3")
	}
	require.Len(t, f.decides(), 1)
	return f
}

// overflowedFleet has given up a copy that filled a4, and a4 has deleted it.
func overflowedFleet(t *testing.T) *fleet {
	f := balancingFleet(t)
	f.space["a4"] = OutOfSpace
	f.rests()
	f.space["a4"] = HasRoom
	f.rests()
	return f
}

func TestBalancingSkipsANodeThatACopyHasFilledUntilItRestarts(t *testing.T) {
	f := overflowedFleet(t)
	require.Zero(t, f.loads()["a4"])
	f.contact["a4"] = Silent
	f.rests()
	f.contact["a4"] = Answers
	f.rests()
	require.Equal(t, 3, f.loads()["a4"])
}

func TestATargetThatIsUnableIsSkippedOnlyIfItTurnsOutToBeFull(t *testing.T) {
	for space, want := range map[Space]int{HasRoom: 3, OutOfSpace: 0} {
		f := balancingFleet(t)
		f.says("a4", Announcement{})
		f.rests()
		f.space["a4"] = space
		f.rests()
		f.space["a4"] = HasRoom
		f.says("a4", Announcement{Able: true})
		f.rests()
		require.Equal(t, want, f.loads()["a4"])
	}
}

func TestAFailureUsesANodeThatACopyHasFilledOnlyIfThereIsNoOther(t *testing.T) {
	f := overflowedFleet(t)
	f.contact["a1"] = Gone
	f.rests()
	require.Equal(t, 4, f.loads()["a4"])

	f = overflowedFleet(t)
	f.starts("a5")
	f.contact["a1"] = Gone
	f.rests()
	require.Zero(t, f.loads()["a4"])
	require.Equal(t, 4, f.loads()["a5"])
}

func TestACopyDoesNotReturnToANodeThatItHasFilled(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4? a5?")
	g := f.place("g", "a1", "a2", "a3")
	f.contact["a1"] = Gone
	require.Equal(t, []Move{{Group: g.ID, From: "a1", To: "a5"}}, f.decides())
	f.space["a5"] = OutOfSpace
	require.Equal(t, []Move{{Group: g.ID, From: "a5", To: "a4"}}, f.decides())
	f.space["a5"] = HasRoom
	f.space["a4"] = OutOfSpace
	require.Empty(t, f.decides())
}

func TestACopyPassesToANodeThatOnlyAnotherHasFilled(t *testing.T) {
	f := overflowedFleet(t)
	f.starts("a5")
	f.contact["a1"] = Gone
	require.Len(t, f.decides(), 4)
	f.space["a5"] = OutOfSpace
	require.Len(t, f.decides(), 3)
}

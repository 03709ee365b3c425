package memlimit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClaimsTakeAtMostHalfOfTheLimitTogether(t *testing.T) {
	const total = 1 << 20
	var b Budget
	var sizes []int64
	quarter := func(free int64) Amount {
		sizes = append(sizes, free/4)
		return Amount{Heap: free / 4}
	}
	var claims []*Claim
	for range 50 {
		c := b.Claim(total, quarter)
		c.Use(Amount{Heap: total})
		claims = append(claims, c)
	}
	require.Equal(t, []int64{total / 4, total / 8, total / 16}, sizes[:3])
	require.LessOrEqual(t, b.Drawn().Heap, int64(total/2))

	for _, c := range claims {
		c.Release()
		c.Release()
		c.Use(Amount{Heap: total})
	}
	require.Zero(t, b.Drawn())
	require.Zero(t, b.Claims())
	b.AddData(total/4, 0)
	b.Claim(total, quarter)
	require.EqualValues(t, total/8, sizes[50], "data counts too")
}

func TestOnlyTheUsedPartOfAClaimIsDrawn(t *testing.T) {
	var whole Budget
	part := Budget{parent: &whole}
	c := part.Claim(0, func(int64) Amount { return Amount{Heap: 10, Outside: 20} })
	require.Zero(t, whole.Drawn())
	c.Use(Amount{Heap: 15, Outside: 15})
	c.Use(Amount{Heap: 1, Outside: 1})
	require.Equal(t, Amount{Heap: 10, Outside: 15}, whole.Drawn())
	require.False(t, c.Full())
	c.Use(Amount{Outside: 20})
	require.True(t, c.Full())
}

func TestTheHeapShrinksByWhatOthersUse(t *testing.T) {
	aided, unaided := Limits{Go: 9600, GCPercent: 100}, Limits{Process: 12800, GCPercent: 100}
	require.EqualValues(t, 8600, aided.HeapBeside(Amount{Heap: 1000, Outside: 1600}))
	require.EqualValues(t, 8200, aided.HeapBeside(Amount{Outside: 3000}))
	require.EqualValues(t, 3800, unaided.HeapBeside(Amount{Heap: 1000, Outside: 1600}))
	require.EqualValues(t, 1200, aided.HeapBeside(Amount{Heap: 20000}), "0 would mean no limit")
	require.Zero(t, Limits{}.HeapBeside(Amount{Heap: 1000, Outside: 1000}))
}

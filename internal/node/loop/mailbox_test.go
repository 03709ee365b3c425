package loop

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestItemsThatArePutBackComeFirst(t *testing.T) {
	var q Mailbox[int]
	for i := range 5 {
		q.PushBelow(3, i)
	}
	taken := q.Take()
	require.Equal(t, []int{0, 1, 2}, taken, "the others were beyond the limit")
	q.Push(9)
	q.PutBack(taken[1:])
	require.Equal(t, []int{1, 2, 9}, q.Take())
	require.Empty(t, q.Take())
}

package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func part(upload uint64, number uint32, data string) Command {
	return Command{Part: &Part{Upload: upload, Number: number, Count: 2, Data: data}}
}

func TestASwapTakesAWholeUploadOrDoesNothing(t *testing.T) {
	w := newHiddenGroup(t)
	w.loadHidden("n1", "n2")
	swap := sampleSwap
	swap.Upload = 7
	require.ErrorIs(t, w.refusal(part(7, 1, "y")), errNoUpload)
	w.do(part(7, 0, "x"))
	w.do(part(7, 0, "x"))
	require.ErrorIs(t, w.refusal(Command{Swap: &swap}), errNoUpload)
	w.do(part(7, 1, "y"))

	var restored State
	require.NoError(t, decode(encode(w.state.format(), w.state.Code), restored.Code))
	require.EqualValues(t, uploadFormat, restored.format())
	require.Equal(t, w.state.Uploads, restored.Uploads)

	for range 2 {
		w.do(Command{Swap: &swap})
		require.Equal(t, []string{"x", "y"}, w.state.Named("a").Source.Packed)
		require.Empty(t, w.state.Uploads)
	}
	restored = State{}
	require.NoError(t, decode(encode(w.state.format(), w.state.Code), restored.Code))
	require.Equal(t, []string{"x", "y"}, restored.Named("a").Source.Packed)
}

func TestARepeatedRestoreNeedsItsUploadOnlyOnce(t *testing.T) {
	w := newHiddenGroup(t)
	r := sampleRestore
	r.Name = "b"
	r.Source.Resumes = false
	r.Upload = 7
	require.ErrorIs(t, w.refusal(Command{Restore: &r}), errNoUpload)
	w.do(part(7, 0, "x"))
	w.do(part(7, 1, "y"))
	for range 2 {
		w.do(Command{Restore: &r})
		require.Equal(t, []string{"x", "y"}, w.state.Named("b").Source.Packed)
	}
}

func TestTheUploadsOfLostCallersAreBoundedAndExpire(t *testing.T) {
	s := newHiddenGroup(t).state
	for id := range uint64(2 * maxUploads) {
		require.NoError(t, s.apply(new(part(id+1, 0, "x")), 1000))
	}
	require.Len(t, s.Uploads, maxUploads)
	require.NoError(t, s.apply(new(part(2*maxUploads, 1, "y")), 2000))
	require.NoError(t, s.apply(&Command{Abandon: hiddenID}, 1001+uploadLife))
	require.Len(t, s.Uploads, 1)
}

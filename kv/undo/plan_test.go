package undo

import (
	"encoding/gob"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPlanFailsIfItsFileIsTruncated(t *testing.T) {
	p, err := newPlan(nil, &Options{})
	require.NoError(t, err)
	defer p.close()
	changes := gob.NewEncoder(p.file)
	for range 2 {
		require.NoError(t, changes.Encode(Change{Key: []byte("key")}))
	}
	p.size, err = p.file.Seek(0, io.SeekCurrent)
	require.NoError(t, err)
	for size := p.size; size >= 0; size-- {
		require.NoError(t, p.file.Truncate(size))
		err := p.each(func(*Change) error { return nil })
		require.Equal(t, size < p.size, err != nil, "%d bytes: %v", size, err)
	}
}

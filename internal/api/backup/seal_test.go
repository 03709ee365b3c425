package backup

import (
	"bytes"
	"crypto/sha256"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// TestSeal: a seal is found and checked wherever the content ends, and however it is read.
func TestSeal(t *testing.T) {
	for length := range 3 * SealBlock {
		content := []byte("{}" + strings.Repeat(" ", length))
		sum := sha256.New()
		sum.Write(content)
		whole := append(bytes.Clone(content), Seal(int64(len(content)), sum)...)
		require.Equal(t, sha256.Size, len(whole)%SealBlock)
		for name, as := range map[string]func(io.Reader) io.Reader{
			"at once":      func(r io.Reader) io.Reader { return r },
			"with its end": iotest.DataErrReader,
			"by bytes":     iotest.OneByteReader,
		} {
			s := newSealed(as(bytes.NewReader(whole)))
			got, err := io.ReadAll(s)
			require.NoError(t, err)
			require.Equal(t, content, got, "%d %s", length, name)
			require.NoError(t, s.check())
		}
		s := newSealed(bytes.NewReader(append([]byte("{{"), whole[2:]...)))
		_, err := io.ReadAll(s)
		require.NoError(t, err)
		require.ErrorContains(t, s.check(), "damaged")
		for _, plain := range [][]byte{
			whole[:len(whole)-1], append(bytes.Clone(whole), 0), whole[:len(content)+1],
			append(bytes.Clone(whole), make([]byte, 9999)...),
		} {
			s := newSealed(bytes.NewReader(plain))
			got, err := io.ReadAll(s)
			require.NoError(t, err)
			require.Equal(t, plain, got)
			require.NoError(t, s.check())
		}
	}
	for _, plain := range []string{"", "{", "{}\n", "{\x00}\x00", "\xff\xfe{\x00}\x00", "text\x00more"} {
		s := newSealed(strings.NewReader(plain))
		got, err := io.ReadAll(s)
		require.NoError(t, err)
		require.Equal(t, plain, string(got))
		require.NoError(t, s.check())
	}
}

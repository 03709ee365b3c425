package backup

import (
	"bufio"
	"bytes"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// FuzzAccess reads any text as the users of a backup. What is taken is the same in the next backup.
func FuzzAccess(f *testing.F) {
	in := bufio.NewReaderSize(nil, 64<<10) // or each input takes a buffer of its own
	load := func(b []byte) (*access.State, error) {
		in.Reset(bytes.NewReader(b))
		changes, err := readAccess(text.NewJSON(text.NewReader(in), maxText))
		if err != nil {
			return nil, err
		}
		return kvop.LoadAccess(1, changes)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		state, err := load(b)
		if err != nil || len(state.Records()) == 0 {
			return
		}
		var out bytes.Buffer
		w := bufio.NewWriter(&out)
		if err := writeAccess(w, state); err != nil || w.Flush() != nil {
			t.Fatalf("%q can't be written: %v", b, err)
		}
		again, err := load(bytes.TrimPrefix(out.Bytes(), []byte(`"access":`)))
		if err != nil || !reflect.DeepEqual(state.Records(), again.Records()) {
			t.Fatalf("%q is written as %q, which is read as something else (%v)", b, &out, err)
		}
	})
}

func TestBackupsKeepPasswordsAndQuotasOfUsers(t *testing.T) {
	state, err := kvop.LoadAccess(1, []access.Change{
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetToken(access.Password("root", access.HashToken("salted"), [16]byte{7})),
		access.SetToken(access.Password("root", access.HashToken("unsalted"), [16]byte{})),
		access.SetUserQuota(access.UserQuota{User: "root", MaxLeases: 1, MaxWatches: 2, WriteRate: 1 << 40}),
	})
	require.NoError(t, err)
	var out bytes.Buffer
	w := bufio.NewWriter(&out)
	require.NoError(t, writeAccess(w, state))
	require.NoError(t, w.Flush())
	out.Next(len(`"access":`))
	changes, err := readAccess(text.NewJSON(text.NewReader(bufio.NewReader(&out)), maxText))
	require.NoError(t, err)
	require.Equal(t, state.Records(), changes)
}

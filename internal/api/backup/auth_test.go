package backup

import (
	"bufio"
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

type memoryAccess struct{ state *access.State }

func (m *memoryAccess) Access(context.Context) (*access.State, error) { return m.state, nil }

func (m *memoryAccess) ChangeAccess(_ context.Context, _ uint64, changes ...access.Change) (_ uint64, err error) {
	m.state, _, err = m.state.Apply(changes)
	return 0, err
}

func TestARestoreNeverDisablesAuthentication(t *testing.T) {
	admin := access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})
	records := map[string][]access.Change{
		"empty": nil, "enabled": {admin}, "disabled": {access.SetUser(access.User{Name: "alice"}), access.DisableAuth()},
	}
	for from := range records {
		for to := range records {
			source, err := kvop.LoadAccess(1, records[from])
			require.NoError(t, err)
			var changes []access.Change
			if from != "empty" {
				var file bytes.Buffer
				w := bufio.NewWriter(&file)
				require.NoError(t, writeAccess(w, source))
				require.NoError(t, w.Flush())
				in := bufio.NewReaderSize(strings.NewReader(strings.TrimPrefix(file.String(), `"access": `)), 64<<10)
				changes, err = readAccess(text.NewJSON(text.NewReader(in), maxText))
				require.NoError(t, err)
			}
			target, err := kvop.LoadAccess(1, records[to])
			require.NoError(t, err)
			store := &memoryAccess{target}
			r := &restore{opts: Options{Access: store}}
			changes, err = r.checkAccess(t.Context(), changes)
			require.NoError(t, err)
			require.NoError(t, r.putAccess(t.Context(), changes))
			require.Equal(t, from == "enabled" || to == "enabled", store.state.AuthEnabled(), "%s into %s", from, to)
			require.Equal(t, from != "empty" || to != "empty", store.state.HasUsers())
		}
	}
}

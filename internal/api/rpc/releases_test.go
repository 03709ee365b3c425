package rpc_test

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

// helloFields are those that releases 0.11 and 0.12 send. Release 0.10 lacks the last.
var helloFields = []any{1, 1, "", "", "", nil, false, true, "", false}

func plainHello(t testing.TB) []byte { return msgpackOf(t, helloFields) }

func TestAClientBeforeRelease011IsRefusedWithTheUpgradeStep(t *testing.T) {
	t.Parallel()
	p := listen(t, rpc.ServerOptions{})
	refusalOf := func(fields []any) any {
		conn, err := net.Dial("tcp", p.address)
		require.NoError(t, err)
		defer conn.Close()
		w := wire.NewWriter(conn, wire.Limits{})
		require.NoError(t, w.Append(1, true, msgpackOf(t, fields)))
		require.NoError(t, w.Flush())
		frame, err := wire.NewReader(conn, wire.Limits{}).Next()
		require.NoError(t, err)
		var welcome []any
		require.NoError(t, msgpack.Unmarshal(frame.Head, &welcome))
		return welcome[3]
	}
	for length := 2; length < len(helloFields); length++ {
		require.Contains(t, refusalOf(helloFields[:length]), "rebuild the program with release 0.12 or later")
	}
	require.Empty(t, refusalOf(helloFields))
}

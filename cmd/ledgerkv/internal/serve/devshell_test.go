package serve

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/secure"
)

func TestAdviceOnWindowsIsForItsShells(t *testing.T) {
	c := &cluster{nodes: []*child{{}, {}, {}}, files: secure.Options{CA: `C:\Pat O'Neil\ca.crt`}}
	advice := c.advice(client.NodeStatus{PID: 42}, "windows") + inlineExports("windows", c.etcdVariables())
	for _, command := range []string{
		`$env:LEDGERKV_TLS_CA='C:\Pat O''Neil\ca.crt'`,
		`set "LEDGERKV_TLS_CA=C:\Pat O'Neil\ca.crt"`,
		`set "ETCDCTL_CACERT=C:\Pat O'Neil\ca.crt"`,
		`log append "first message"`,
		`taskkill /F /PID 42`,
	} {
		require.Contains(t, advice, " "+command+"\n")
	}
	require.NotContains(t, advice, "export ")
	require.NotContains(t, advice, "kill -9")
}

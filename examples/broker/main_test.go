package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/server"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/secure"
)

func TestTheFlagBeatsTheFileAndTheFileTheEnvironment(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		flag, environment string
		file, want        []string
	}{
		{"a:1; b:2;", "e:1", []string{"f:1"}, []string{"a:1", "b:2"}},
		{"", "wrong", []string{"f:1"}, []string{"f:1"}},
		{"", "e:1", nil, []string{"e:1"}},
		{"", "", nil, nil},
	} {
		got, err := nameServers(c.flag, c.file, c.environment)
		require.NoError(t, err)
		require.Equal(t, c.want, got)
	}
	_, err := nameServers("", nil, "host")
	require.EqualError(t, err, `NAMESRV_ADDR "host": expected host:port`)
	require.EqualError(t, run(t.Context(), []string{"send", "-n", "host", "a", "b"}), `-n "host": expected host:port`)
}

func TestMessagesArePrintedWithoutControlCharacters(t *testing.T) {
	t.Parallel()
	require.Equal(t, `\x1b[2J\a\r\n\u009b\x9b\u202e\x7f`, printable("\x1b[2J\a\r\n\u009b\x9b\u202e\x7f"))
	const plain = `{"订单": "a\b é"}`
	require.Equal(t, plain, printable(plain))
}

func TestFlagsOfOtherCommandsAreIgnored(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	log := slog.New(slog.DiscardHandler)
	names, err := namesrv.Open("127.0.0.1:0", log)
	require.NoError(t, err)
	defer names.Close()
	c, err := config.Parse(fmt.Sprintf("brokerName=a\nbindAddress=127.0.0.1\nlistenPort=0\nhaListenPort=%d\n"+
		"namesrvAddr=%s\nstorePathRootDir=%s", testproc.Ports(t, 1), names.Addr(), filepath.ToSlash(t.TempDir())))
	require.NoError(t, err)
	b, err := server.Open(ctx, c, "", log)
	require.NoError(t, err)
	defer func() { require.NoError(t, b.Close()) }()

	require.NoError(t, run(ctx, []string{
		"send", "-c", "unused", "-page", "unused", "-listen", "unused", "-namesrv", names.Addr(), "orders", "x",
	}))
	consumer := caller.New(names.Addr())
	defer consumer.Close()
	var body string
	err = consumer.Consume(ctx, "g", "orders", func(m message.Message) {
		body = string(m.Body)
		cancel()
	})
	require.Equal(t, "x", body, "Consume returned %v", err)
}

func TestANameServerOffLoopbackNeedsCertificatesOrInsecure(t *testing.T) {
	stopped, stop := context.WithCancel(t.Context())
	stop() // A name server that starts returns at once.
	start := func(args ...string) error { return run(stopped, append([]string{"namesrv"}, args...)) }
	_, root, err := secure.NewAuthority("c", time.Hour)
	require.NoError(t, err)
	ca, file := filepath.Join(t.TempDir(), "ca"), filepath.Join(t.TempDir(), "tls")
	require.NoError(t, os.WriteFile(ca, root.Cert, 0o600))
	text := "tls.server.need.client.auth=require\ntls.server.trustCertPath=" + filepath.ToSlash(ca)

	t.Setenv(insecureVariable, "")
	require.NoError(t, start("-listen", "127.0.0.1:0"))
	require.ErrorContains(t, start("-listen", ":0"), "the name server's port :0")
	require.NoError(t, start("-listen", ":0", "-insecure"))
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	require.ErrorContains(t, start("-listen", ":0", "-tls", file), "tls.server.mode=enforcing")
	require.NoError(t, os.WriteFile(file, []byte(text+"\ntls.server.mode=enforcing"), 0o600))
	require.NoError(t, start("-listen", ":0", "-tls", file))

	t.Setenv(insecureVariable, "1")
	require.NoError(t, start("-listen", ":0"))
	require.ErrorContains(t, start("-listen", ":0", "-insecure=false"), "-insecure")
	t.Setenv(insecureVariable, "perhaps")
	require.ErrorContains(t, start("-listen", ":0"), "expected true or false")
}

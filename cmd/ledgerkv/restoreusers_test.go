package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
)

func TestARestoreToAnEarlierTimeRevivesNoToken(t *testing.T) {
	t.Parallel()
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t)}
	m.endpoints = m.port(1, 1)
	lost := start(t, "server", "--dir", filepath.Join(m.dir, "lost"),
		"--client", m.port(1, 1), "--peer", m.port(1, 2), "--admin", m.port(1, 3))
	m.good("put", "salary", "private")
	signedIn := func(output string) session {
		file := filepath.Join(t.TempDir(), "token")
		require.NoError(t, os.WriteFile(file, []byte(regexp.MustCompile(`lkv_\S+`).FindString(output)), 0o600))
		return session{t: t, endpoints: m.endpoints, flags: []string{"--token-file", file}}
	}
	m.session = signedIn(m.good("user", "add", "root=admin"))
	m.good("user", "add", "app=admin")
	leaked := signedIn(m.good("token", "create", "app"))
	at := t.TempDir()
	backUp := func() {
		succeed(t, append([]string{"backup", "create", at, "--endpoints", m.endpoints}, m.flags...)...)
	}
	backUp()
	then := time.Now().Format(time.RFC3339Nano)
	m.good("user", "remove", "app")
	backUp()
	lost.signal(t, os.Kill)
	lost.end(t)

	restore := func(flags ...string) result {
		return run(append([]string{"backup", "restore", at, "--dir", t.TempDir()}, flags...)...)
	}
	require.Contains(t, restore("--time", then).out, "passwords are those of the latest backup, of ")
	require.Contains(t, restore("--time", then, "--old-users").out, "passwords are those of the restored point")
	require.True(t, decode[backup.RestoreJSON](t, restore("--time", then, "--old-users", "-o", "json").out).OldUsers)
	require.Contains(t, restore("--old-users").err, "--old-users needs --time or --revision")

	restored := m.restoreFirst(at, "--time", then)
	require.False(t, restored.OldUsers)
	require.NotZero(t, restored.UsersTime)
	m.startRestored(restored, 2)
	require.Contains(t, m.good("compare"), "no differences between 2 replicas")
	for i := 1; i <= 2; i++ {
		m.endpoints = m.port(i, 1)
		leaked.endpoints = m.port(i, 1)
		require.Equal(t, "private", m.good("get", "salary", "--local"))
		require.Contains(t, leaked.run("get", "salary", "--local").err, "denied")
	}
}

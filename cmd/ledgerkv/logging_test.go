package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// jsonRecords parses text in which every line must be a JSON object.
func jsonRecords(t *testing.T, text string) (records []map[string]any) {
	t.Helper()
	for line := range strings.Lines(text) {
		var record map[string]any
		require.NoError(t, json.Unmarshal([]byte(line), &record), line)
		records = append(records, record)
	}
	return records
}

func TestAServerLogsJSONAndRotatesItsAuditLog(t *testing.T) {
	t.Parallel()
	base, dir := freeBase(t), t.TempDir()
	audit, etcd := filepath.Join(dir, "audit.log"), fmt.Sprintf("127.0.0.1:%d", base+4)
	args := alone(filepath.Join(dir, "n1"), base, "--log-format", "json", "--log-level", "debug",
		"--slow-request", "1ns", "--audit-log", audit, "--log-full-keys", "--etcd", etcd)
	p := start(t, args...)
	require.Equal(t, etcd, jsonRecords(t, "{"+p.line(t, "{"))[0]["etcd"])
	s := newSession(t, base, 1)
	s.good("put", "first", "secret")

	second := start(t, args...)
	require.Equal(t, 1, second.end(t))
	failure := jsonRecords(t, second.errs.String())
	require.Contains(t, failure[len(failure)-1]["err"], "is in use")

	require.NoError(t, os.Rename(audit, audit+".1"))
	p.signal(t, syscall.SIGHUP)
	p.logged(t, "the configuration was reloaded")
	put := strings.NewReader(`{"key":"ZXRjZA==","value":"c2VjcmV0"}`)
	answer, err := http.Post("http://"+etcd+"/v3/kv/put", "", put)
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())
	p.signal(t, syscall.SIGTERM)
	require.Zero(t, p.end(t))

	slow := map[any]map[string]any{}
	for _, record := range jsonRecords(t, p.errs.String()) {
		if record["msg"] == "slow request" && record["op"] == "put" {
			slow[record["port"]] = record
		}
	}
	require.NotContains(t, p.errs.String(), "secret")
	require.Equal(t, "first", slow["client"]["key"])

	old, err := os.ReadFile(audit + ".1")
	require.NoError(t, err)
	current, err := os.ReadFile(audit)
	require.NoError(t, err)
	require.Contains(t, string(current), `"port":"etcd"`)
	var got []string
	for _, r := range jsonRecords(t, string(old)+string(current)) {
		got = append(got, fmt.Sprintf("%v %v %v", r["seq"], r["event"], r["changes"]))
	}
	require.Equal(t, []string{"1 start <nil>", "2 request [map[key:first op:put]]", "3 request [map[key:etcd op:put]]",
		"4 stop <nil>"}, got)
}

func TestInvalidLogSettingsAreRefused(t *testing.T) {
	t.Parallel()
	problems := map[string]string{"--log-format": "expected text or json", "--slow-request": "expected a time"}
	for flag, problem := range problems {
		p := start(t, "server", "--check", "--dir", t.TempDir(), flag, "xml")
		require.NotZero(t, p.end(t))
		require.Contains(t, p.errs.String(), problem)
	}
}

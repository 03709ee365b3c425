package main

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

var commands = []operation{
	{name: "cmd-range", from: "load", readOnly: true, drive: online("range --limit 0 -o json")},
	{name: "cmd-inspect", from: "load", readOnly: true, drive: online("prefixes", "locks", "deletes", "table list")},
	{name: "cmd-table-rows", from: "load", readOnly: true, drive: online("table rows rows --index number --limit 0")},
	{name: "cmd-del", from: "small-keys", drive: online("del k/ --prefix")},
	{name: "cmd-lease-list", from: "ttl-rows", drive: online("lease list")},
	{name: "cmd-stream-tail", from: "append", readOnly: true, drive: online("stream tail jobs --all --follow=false")},
	{name: "cmd-jobs", from: "retries", drive: online("stream jobs jobs worker --limit 0", "stream forget jobs worker")},
	{name: "cmd-dead", from: "dead-letters", drive: online("stream dead jobs worker", "stream discard jobs worker --all")},
	{name: "cmd-log-tail", from: "log", readOnly: true, drive: online("log tail --all --follow=false")},
	{name: "cmd-backup", from: "load", readOnly: true, drive: online("backup ./file")},
	{name: "cmd-restore", needs: "backup", drive: online("restore ../backup/file")},
	{name: "cmd-backup-create", from: "load", drive: online("backup create ./archive")},
	{name: "cmd-backup-verify", needs: "archive", drive: offline("backup verify ../archive/archive")},
	{name: "cmd-backup-restore", needs: "archive", drive: offline("backup restore ../archive/archive --dir data")},
	{name: "cmd-range-dir", from: "load", readOnly: true, drive: offline("range --dir data --count-only")},
	{name: "cmd-ledger", from: "load", readOnly: true,
		drive: offline("ledger verify data/", "ledger digest data/", "ledger dump data/ --group kv")},
	{name: "cmd-ledger-backup", from: "load", readOnly: true, drive: offline("ledger backup data/ ./file")},
}

// offline runs commands one after another.
func offline(lines ...string) func(*trial) error {
	return func(t *trial) error {
		for _, line := range lines {
			p, err := t.start("command", "", append([]string{*binary}, strings.Fields(line)...)...)
			if err == nil {
				err = p.result()
			}
			if err != nil {
				return fmt.Errorf("%s: %w", line, err)
			}
		}
		return nil
	}
}

// online runs commands against a server.
func online(lines ...string) func(*trial) error {
	return served(func(t *trial) error {
		for _, line := range lines {
			if err := offline(line + " --timeout " + timeout.String())(t); err != nil {
				return err
			}
		}
		return nil
	})
}

// serveAlone starts the operation's node as a server.
func (t *trial) serveAlone(flags ...string) (*process, error) {
	return t.serve("server", 1, append(flags, "--dir", dataDir, "--peers", "n1="+peerAddress(1))...)
}

// serve starts a server, and waits until it is ready.
func (t *trial) serve(role string, node int, flags ...string) (*process, error) {
	p, err := t.start(role, "", append([]string{
		*binary, "server", "--id", fmt.Sprint("n", node), "--engine", string(t.engine),
		"--client", clientAddress(node), "--peer", peerAddress(node), "--admin", adminAddress(node),
		"--etcd", etcdAddress(node),
	}, flags...)...)
	for err == nil && !isReady(node) {
		select {
		case <-p.ended:
			err = fmt.Errorf("the %s has ended: %v", role, p.err)
		default:
			err = clock.Sleep(t.ctx, 100*time.Millisecond)
		}
	}
	return p, err
}

func isReady(node int) bool {
	response, err := http.Get("http://" + adminAddress(node) + "/readyz")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

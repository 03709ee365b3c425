package main

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// objects decodes a sequence of JSON objects.
func (c releasedCluster) objects(text string) (all []map[string]any) {
	for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
		var object map[string]any
		require.NoError(c.t, d.Decode(&object))
		all = append(all, object)
	}
	return all
}

// list runs a command as root, and returns the objects in one field of its output.
func (c releasedCluster) list(field string, args ...string) (all []map[string]any) {
	var fields map[string]json.RawMessage
	require.NoError(c.t, json.Unmarshal([]byte(c.as("root").good(append(args, "-o", "json")...)), &fields))
	require.NoError(c.t, json.Unmarshal(fields[field], &all))
	return all
}

// checkStreams compares the streams, their messages and their consumers with streams.txt, which has a
// line of JSON for each.
func (c releasedCluster) checkStreams() {
	root := c.as("root")
	var got []any
	for _, s := range c.list("streams", "stream", "list") {
		keep := s["retention"].(map[string]any)
		got = append(got,
			[]any{s["name"], s["generation"], s["first"], s["next"], keep["keep_for_seconds"], keep["keep_bytes"]})
	}
	names := []string{"orders", "topics/events", "again"}
	if strings.Contains(c.read("streams.txt"), `"trimmed"`) {
		names = append(names, "trimmed")
	}
	for _, name := range names {
		for _, m := range c.objects(root.good("stream", "tail", name, "--all", "--follow=false", "-o", "json")) {
			at, err := time.Parse(time.RFC3339Nano, m["time"].(string))
			require.NoError(c.t, err)
			fields := map[string]any{"time": at.UTC()}
			for _, field := range []string{"offset", "revision", "key", "headers", "body", "body_base64"} {
				fields[field] = m[field]
			}
			got = append(got, fields)
		}
	}
	for _, x := range c.list("consumers", "stream", "consumers") {
		got = append(got, []any{x["stream"], x["name"], x["offset"], x["lag"]})
	}
	text, err := json.Marshal(got)
	require.NoError(c.t, err)
	require.JSONEq(c.t, "["+strings.ReplaceAll(strings.TrimSpace(c.read("streams.txt")), "\n", ",")+"]", string(text))
	require.Contains(c.t, root.good("stream", "retention", "--default", "-o", "json"), "3153600000")
	require.Regexp(c.t, `\b30\b`, root.good("stream", "append", "orders", "next"))
}

// checkOwners checks what is tied to a user: a quota, the right to read a stream, and a lease.
func (c releasedCluster) checkOwners() {
	root := c.as("root")
	reader := c.as("reader")
	require.Regexp(c.t, `reader.*\b77\b`, root.good("quota", "list"))
	reader.good("stream", "info", "topics/events")
	require.Contains(c.t, reader.run("stream", "info", "orders").err, "denied")

	root.good("role", "set", "workers", "read,write kv:workers/*", "lease kv")
	root.good("user", "grant", "reader", "workers")
	byTTL := map[any]string{}
	for _, lease := range c.list("leases", "lease", "list") {
		byTTL[lease["ttl"]] = lease["id"].(string)
	}
	reader.good("lease", "keepalive", "--once", byTTL["1000h0m0s"]) // it has no owner
	require.Contains(c.t, reader.run("lease", "keepalive", "--once", byTTL["2000h0m0s"]).err, "denied")
}

// checkArchive restores the backup archive to its end and to an earlier revision, and then continues
// it. The archive of the B-tree cluster is encrypted.
func (c releasedCluster) checkArchive(engine string) {
	var identity, recipient []string
	if engine == "btree" {
		identity = []string{"--identity", filepath.Join(c.dir, "age.key")}
		recipient = []string{"--recipient", regexp.MustCompile(`age1\w+`).FindString(c.read("age.key"))}
	}
	backup := func(verb string, flags ...[]string) {
		r := run(append([]string{"backup", verb, filepath.Join(c.dir, "archive")}, slices.Concat(flags...)...)...)
		require.Zero(c.t, r.status, r.err)
	}
	restore := func(target ...string) releasedCluster {
		m := &members{dir: c.t.TempDir(), base: freeBase(c.t)}
		// --min-revision makes the restore independent of this machine's clock.
		backup("restore", identity, target, []string{"--dir", m.dir, "--engine", engine, "--min-revision", "1000000",
			"--client", m.port(1, 1), "--peer", m.port(1, 2), "--admin", m.port(1, 3)})
		start(c.t, "server", "--dir", m.dir)
		return releasedCluster{session{t: c.t, endpoints: m.port(1, 1)}, c.dir}
	}
	latest := restore()
	earlier := restore("--revision", strings.TrimSpace(c.read("revision-of-order-25"))).as("root")

	require.Contains(c.t, latest.as("root").good("stream", "consumers"), "is paused until")
	latest.as("root").good("stream", "resume", "--all") // That removes the only key which the restore has added.
	require.ElementsMatch(c.t, c.objects(c.read("range.json"))[0]["items"], latest.list("items", "range", "--from", ""))
	log := latest.as("root").good("log", "tail", "--from", "1", "--follow=false")
	require.Equal(c.t, 40, strings.Count(log, "message "))
	latest.checkStreams()
	latest.checkOwners()
	require.Equal(c.t, "25", earlier.good("get", "placed"))
	require.Equal(c.t, 25, strings.Count(earlier.good("stream", "tail", "orders", "--all", "--follow=false"), "\n"))

	backup("create", recipient, c.as("root").flags, []string{"--endpoints", c.endpoints})
	backup("verify", identity)
}

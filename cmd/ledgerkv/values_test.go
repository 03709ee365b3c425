package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

func TestMsgpackValuesArePrintedAsJSON(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	const packed, decoded = "\x82\xa4Cost\x03\xa4Name\xa4\x1b[2J", `{"Cost":3,"Name":"\u001b[2J"}`
	require.Zero(t, s.runIn(packed, "put", "jobs/row/j1", "-").status)
	s.good("put", "jobs/text", "plain\ttext")

	require.Equal(t, packed, s.good("get", "jobs/row/j1"))
	require.Equal(t, decoded+"\n", s.good("get", "jobs/row/j1", "--msgpack"))
	const item = `"key":"jobs/row/j1","create_revision":1,"mod_revision":1,"version":1,"value_json":` + decoded
	require.Contains(t, s.good("get", "jobs/row/j1", "--msgpack", "-o", "json"), item)
	r := s.run("get", "jobs/text", "--msgpack")
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "jobs/text: cannot print the value as JSON: invalid msgpack")

	require.Equal(t, "jobs/row/j1\t"+decoded+"\njobs/text\t\"plain\\ttext\"\n", s.good("range", "jobs/", "--msgpack"))
	listed := s.good("range", "jobs/", "--msgpack", "-o", "json")
	require.Contains(t, listed, item)
	require.Contains(t, listed, `"value":"plain\ttext"`)

	start(t, "watch", "--from", "1", "--msgpack", "--endpoints", s.endpoints).line(t, "1\tput\tjobs/row/j1\t"+decoded)
	watch := start(t, "watch", "--from", "1", "--msgpack", "-o", "json", "--endpoints", s.endpoints)
	watch.line(t, `{"revision":1,"event":"put",`+item)

	s.good("put", "counter", "5")
	require.Equal(t, "counter\t5\n", s.good("range", "counter", "--msgpack"))
	require.Contains(t, s.good("range", "counter", "--msgpack", "-o", "json"), `"value":"5"`)
	require.Contains(t, s.run("get", "counter", "--msgpack").err, `either the text "5" or the MessagePack number 53`)
}

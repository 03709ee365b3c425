package server_test

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// constants counts the constants of a type that a file declares.
func constants(t *testing.T, file, typeName string) int {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	require.NoError(t, err)
	count := 0
	for _, d := range parsed.Decls {
		block, ok := d.(*ast.GenDecl)
		if !ok || block.Tok != token.CONST {
			continue
		}
		current := ""
		for _, spec := range block.Specs {
			value := spec.(*ast.ValueSpec)
			if named, ok := value.Type.(*ast.Ident); ok {
				current = named.Name
			} else if len(value.Values) > 0 {
				current = ""
			}
			if current == typeName {
				count += len(value.Names)
			}
		}
	}
	require.Positive(t, count, "%s in %s", typeName, file)
	return count
}

// TestEveryLabelHasASeriesFromTheStart: what is counted by verb, code, role or event is there with
// 0 before it happens, under a name of its own. One that is added to the protocol, the core or the
// node later needs a name, and gets its series.
func TestEveryLabelHasASeriesFromTheStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		n, _ := c.leader("kv")
		_, _, text := fetch(t, n, "/metrics")
		has := func(label, value string) {
			t.Helper()
			require.NotContains(t, value, "(", "%s has a value without a name", label)
			require.Contains(t, text, label+`="`+value+`"`)
		}
		for v := range constants(t, "../../internal/api/rpc/verbs.go", "Verb") {
			verb := rpc.Verb(v + 1)
			has("verb", verb.String())
			for code := range constants(t, "../../internal/api/rpc/codes.go", "Code") {
				has("code", rpc.Code(code).String())
				require.Contains(t, text,
					`ledgerkv_requests_total{verb="`+verb.String()+`",code="`+rpc.Code(code).String()+`"} 0`+"\n")
			}
			require.Equal(t, !verb.Streams(),
				strings.Contains(text, `ledgerkv_request_seconds_count{verb="`+verb.String()+`"} 0`+"\n"), "%v", verb)
		}
		for role := range constants(t, "../../raft/types.go", "Role") {
			has("role", raft.Role(role).String())
		}
		for _, m := range c.members {
			if m.ID != n.id {
				require.Contains(t, text, `ledgerkv_peer_messages_dropped_total{peer="`+string(m.ID)+`"} `)
			}
		}
		for event := range constants(t, "../../node/model/hooks.go", "SnapshotEvent") {
			_, _, before := fetch(t, n, "/metrics")
			n.host.Options().Node.Hooks.Image(2, nodemodel.SnapshotEvent(event), 1)
			_, _, after := fetch(t, n, "/metrics")
			counts := regexp.MustCompile(`(?m)^ledgerkv_snapshots_\w+_total\{group="log"\} .*$`)
			require.NotEqual(t, counts.FindAllString(before, -1), counts.FindAllString(after, -1),
				"event %d is counted nowhere", event)
		}
	})
}

// TestVerbsAndCodesAreCountedAsWhatTheyAre: the last ones of the protocol, too.
func TestVerbsAndCodesAreCountedAsWhatTheyAre(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("log")
		refused(c, n, "log", rpc.VerbFormat, &rpc.FormatArgs{To: 99})
		change := rpc.ChangeArgs{Changes: []rpc.MemberChange{{Kind: uint8(raft.SetPriority), ID: "n1", Priority: 1}},
			Seen: true, SeenIndex: 99, SeenTerm: 99}
		require.Equal(t, rpc.CodeConfigurationChanged, refused(c, n, "log", rpc.VerbChange, &change).Code)
		refused(c, n, "log", rpc.Verb(99), &rpc.Empty{})
		_, _, text := fetch(t, n, "/metrics")
		for _, line := range []string{`{verb="raise format",code="bad request"} 1`,
			`{verb="change members",code="configuration changed"} 1`,
			`{verb="change members",code="bad request"} 0`, `{verb="unknown",code="unsupported"} 1`} {
			require.Contains(t, text, "ledgerkv_requests_total"+line+"\n")
		}
	})
}

// TestWhatThePortTurnsAwayIsCounted: a client that is told busy is one, whether or not a group was
// asked.
func TestWhatThePortTurnsAwayIsCounted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("log")
		args := &rpc.ExportArgs{Kind: rpc.ExportGroups}
		for range 64 {
			_, err := n.conn.Stream(c.context(), "", rpc.VerbExport, args)
			require.NoError(t, err)
		}
		surplus, err := n.conn.Stream(c.context(), "", rpc.VerbExport, args)
		require.NoError(t, err)
		var answer *rpc.Error
		require.ErrorAs(t, surplus.Next(c.context(), &rpc.ExportPart{}), &answer)
		require.Equal(t, rpc.CodeBusy, answer.Code)
		_, _, text := fetch(t, n, "/metrics")
		require.Contains(t, text, `ledgerkv_requests_total{verb="export",code="busy"} 1`+"\n")
	})
}

func TestLongRequestsThatTheirCallersEndAreNoErrors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("kv")
		remote, wait := c.Client(), model.StreamReadOptions{Wait: time.Hour}
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			for range remote.Watch(ctx, model.WatchOptions{Prefix: b("k")}) {
			}
		}()
		go func() { _, _ = remote.ReadStream(ctx, "s", wait) }()
		go func() { _, _ = c.Store(0).ReadStream(ctx, "s", wait) }()
		time.Sleep(time.Second)
		cancel()
		time.Sleep(time.Second)
		_, _, text := fetch(t, n, "/metrics")
		for _, series := range []string{
			`port="client",verb="watch"`, `port="client",verb="read stream"`, `port="embedded",verb="read stream"`,
		} {
			require.Contains(t, text, "ledgerkv_port_requests_total{"+series+`,code="ok"} 1`+"\n")
		}
		require.NotRegexp(t, `code="timeout"\} [1-9]`, text)

		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Error(t, n.conn.Call(ctx, "kv", rpc.VerbReadStream, awaitingAt(0), &rpc.StreamPage{}))
		_, _, text = fetch(t, n, "/metrics")
		require.Contains(t, text, `ledgerkv_port_errors_total{port="client",code="timeout"} 1`+"\n")
	})
}

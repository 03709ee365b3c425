package main

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// scriptedNode is a node with the groups kv and log that answers each verb from a list: an
// rpc.Message or an *rpc.Error for each request. The last answer repeats.
type scriptedNode struct {
	mu      sync.Mutex
	answers map[rpc.Verb][]any
}

// Handle takes the next answer to a verb.
func (n *scriptedNode) Handle(_ context.Context, call *rpc.Call) (rpc.Message, error) {
	if call.Verb == rpc.VerbStatus {
		return &rpc.NodeStatus{ID: "n1", Groups: []model.GroupStatus{{ID: 1, Name: "kv"}, {ID: 2, Name: "log"}}}, nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	answers := n.answers[call.Verb]
	if call.Group == "" || len(answers) == 0 {
		return nil, &rpc.Error{Code: rpc.CodeUnsupported}
	}
	if len(answers) > 1 {
		n.answers[call.Verb] = answers[1:]
	}
	if err, failed := answers[0].(*rpc.Error); failed {
		return nil, err
	}
	return answers[0].(rpc.Message), nil
}

// scripted returns a session with a scriptedNode.
func scripted(t *testing.T, answers map[rpc.Verb][]any) session {
	return sessionWith(t, &scriptedNode{answers: answers})
}

// sessionWith returns a session with a node that a handler plays.
func sessionWith(t *testing.T, handler rpc.Handler) session {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := rpc.NewServer(rpc.ServerOptions{Cluster: "c", Node: "n1", Handler: handler})
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(l) })
	t.Cleanup(func() {
		server.Close()
		serving.Wait()
	})
	return session{t: t, endpoints: l.Addr().String()}
}

func TestACommandThatMayHaveDoneSomethingSaysSo(t *testing.T) {
	t.Parallel()
	type script = map[rpc.Verb][]any
	var (
		done      = &rpc.Empty{}
		uncertain = &rpc.Error{Code: rpc.CodeUncertain}
		changed   = &rpc.Error{Code: rpc.CodeConfigurationChanged}
		refused   = &rpc.Error{Code: rpc.CodeBadRequest, Field: "request", Problem: "scripted"}
		before    = &rpc.MembersResult{Committed: true, Members: []model.Member{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}}}
		after     = &rpc.MembersResult{Committed: true, Members: before.Members[:1]}
		noUsers   = &rpc.AccessResult{}
		remove    = []string{"member", "remove", "n2", "--group", "kv"}
	)
	const unknown = "the outcome of the write is unknown"
	for name, c := range map[string]struct {
		command []string
		script  script
		says    string
	}{
		"member change, then no list": {remove, script{rpc.VerbMembers: {before, refused}, rpc.VerbChange: {uncertain, changed}}, unknown},
		"member change, then refused": {remove, script{rpc.VerbMembers: {before}, rpc.VerbChange: {uncertain, changed, refused}}, unknown},
		"member change, never known": {remove,
			script{rpc.VerbMembers: {before}, rpc.VerbChange: {uncertain, changed, uncertain, changed, uncertain, changed, refused}}, "3 attempts"},
		"member change, committed": {remove, script{rpc.VerbMembers: {before, refused}, rpc.VerbChange: {done}}, "the change was committed"},
		"member change, one group": {remove[:3],
			script{
				rpc.VerbMembers: {before, before, before, after, before}, rpc.VerbCheckChange: {done},
				rpc.VerbChange: {done, refused},
			}, "done in the other groups"},
		"transfer": {[]string{"transfer", "--to", "n1"}, script{rpc.VerbTransfer: {done, refused}}, "done in group kv"},
		"format":   {[]string{"format", "raise"}, script{rpc.VerbFormat: {&rpc.FormatResult{}, refused}}, "done in group kv"},
		"first user": {[]string{"user", "add", "root=admin", "--group", "kv"},
			script{rpc.VerbAccess: {noUsers, refused}, rpc.VerbChangeAccess: {uncertain}}, unknown},
		"quota, refused": {[]string{"quota", "set", "a", "--keys", "1"},
			script{rpc.VerbAccess: {noUsers}, rpc.VerbChangeAccess: {uncertain, refused}}, unknown},
		"quota, no list": {[]string{"quota", "set", "a", "--keys", "1"},
			script{rpc.VerbAccess: {noUsers, refused}, rpc.VerbChangeAccess: {&rpc.ChangeAccessResult{}}}, "the quota was changed"},
		"renewal": {[]string{"lease", "keepalive", "7", "--once"},
			script{rpc.VerbRenew: {&rpc.RenewResult{}}, rpc.VerbLeases: {refused}}, "the lease was renewed"},
		"renewal, refused": {[]string{"lease", "keepalive", "7", "--once"},
			script{rpc.VerbRenew: {uncertain, refused}}, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := scripted(t, c.script).run(c.command...)
			require.Equal(t, cli.ExitFailed, r.status, r.err)
			require.Contains(t, r.err, c.says)
			require.NotContains(t, r.err, "nothing was")
			if name == "first user" {
				require.NotEmpty(t, r.out, "without its token the cluster may be locked for good")
			}
		})
	}
}

func TestACommandThatHasDoneNothingSaysSo(t *testing.T) {
	t.Parallel()
	members := &rpc.MembersResult{Committed: true, Members: []model.Member{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}}}
	refused := &rpc.Error{Code: rpc.CodeBadRequest, Field: "request", Problem: "scripted"}
	s := scripted(t, map[rpc.Verb][]any{rpc.VerbMembers: {members}, rpc.VerbChange: {refused}, rpc.VerbTransfer: {refused}})
	require.Contains(t, s.run("member", "remove", "n2").err, "nothing was done")
	require.Contains(t, s.run("transfer", "--to", "n1").err, "nothing was done")
}

// An older node demands admin rights for the verbs that it does not know.
func TestAMemberChangeGoesOnIfOnlyItsCheckIsDenied(t *testing.T) {
	t.Parallel()
	before := &rpc.MembersResult{Committed: true, Members: []model.Member{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}}}
	after := &rpc.MembersResult{Committed: true, Members: before.Members[:1]}
	r := scripted(t, map[rpc.Verb][]any{
		rpc.VerbMembers:     {before, before, before, after, before, after},
		rpc.VerbCheckChange: {&rpc.Error{Code: rpc.CodeDenied}},
		rpc.VerbChange:      {&rpc.Empty{}},
	}).run("member", "remove", "n2")
	require.Zero(t, r.status, r.err)
}

func TestARestoreThatDidAPartSaysSo(t *testing.T) {
	t.Parallel()
	const backup = `{"items": [{"key": "a", "value": "1"}], "count": 1}`
	refused := &rpc.Error{Code: rpc.CodeQuota, Field: "quota", Problem: "scripted"}
	s := scripted(t, map[rpc.Verb][]any{rpc.VerbTxn: {&rpc.Error{Code: rpc.CodeUncertain}, refused}})
	r := s.runIn(backup, "restore", "--overwrite", "--keys-only")
	require.Contains(t, r.err, "the outcome of the write is unknown")
	require.NotContains(t, r.err, "nothing was")
}

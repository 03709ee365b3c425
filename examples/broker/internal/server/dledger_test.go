package server

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/node"
)

// askDLedger sends a request as DLedger's client does, and decodes the answer.
func askDLedger(t *testing.T, c *caller.Client, address string, code remoting.Code, body string) (answer struct {
	Code       int
	Index, Pos int64
	LeaderID   string
	Term       node.Term
	Entries    []struct {
		Magic, Size, Index, Pos int64
		Body                    []byte
	}
}) {
	t.Helper()
	got, err := c.Ask(t.Context(), address, &remoting.Command{Code: code, Body: []byte(body)})
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(got.Body, &answer))
	return answer
}

// TestAFollowerSendsDLedgersClientToTheLeader: it names the leader, and refuses to append.
func TestAFollowerSendsDLedgersClientToTheLeader(t *testing.T) {
	t.Parallel()
	c := three(t)
	client := c.client()
	// A busy machine can cause an election at any time. Only answers within one term count.
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		master := c.master()
		leader, follower := c.brokers[master], c.brokers[(master+1)%3]
		role := leader.messages.Role()
		named := askDLedger(t, client, follower.address, remoting.DLedgerMetadata, `{"group":"a","remoteId":"n0"}`)
		refused := askDLedger(t, client, follower.address, remoting.DLedgerAppend, `{"group":"a","body":"aGVsbG8="}`)
		if role.Ready && named.Term == role.Term && refused.Term == role.Term && named.LeaderID != "" {
			require.Equal(t, string(leader.self), named.LeaderID)
			require.Equal(t, 404, refused.Code)
			return
		}
	}
	require.Fail(t, "no leader stayed for two requests")
}

// TestDLedgerClient: DLedger's own client appends to the log and reads it, beside the messages.
func TestDLedgerClient(t *testing.T) {
	t.Parallel()
	// The only member of a group stays its leader.
	c := startCluster(t, fmt.Sprintf("brokerName=a\nenableDLegerCommitLog=true\ndLegerGroup=a\ndLegerSelfId=n0\n"+
		"dLegerPeers=n0-127.0.0.1:%d", freePorts(t, 1)))
	client, leader := c.client(), c.brokers[c.master()]

	at := askDLedger(t, client, leader.address, remoting.DLedgerAppend, `{"group":"a","remoteId":"n0","body":"aGVsbG8="}`)
	require.Equal(t, 200, at.Code)
	index, err := json.Marshal(at.Index)
	require.NoError(t, err)
	got := askDLedger(t, client, leader.address, remoting.DLedgerGet, `{"beginIndex":`+string(index)+`}`)
	require.Len(t, got.Entries, 1)
	require.Equal(t, "hello", string(got.Entries[0].Body))
	require.Equal(t, at.Index, got.Entries[0].Index)
	require.Equal(t, at.Pos, got.Entries[0].Pos)

	require.Equal(t, 410, askDLedger(t, client, leader.address, remoting.DLedgerGet, `{"beginIndex":1000000}`).Code)
	require.Equal(t, 410, askDLedger(t, client, leader.address, remoting.DLedgerGet, `{"beginIndex":-1}`).Code)
	require.Equal(t, 411, askDLedger(t, client, leader.address, remoting.DLedgerAppend,
		`{"body":"`+strings.Repeat("AAAA", 2<<20)+`"}`).Code)
	record, err := (&message.Message{Topic: "orders", Body: []byte("x"), StoreHost: leader.host, BornHost: leader.host}).Append(nil)
	require.NoError(t, err)
	forged, err := json.Marshal(map[string]any{"body": record})
	require.NoError(t, err)
	require.Equal(t, 411, askDLedger(t, client, leader.address, remoting.DLedgerAppend, string(forged)).Code,
		"a message without an offset")
	_, err = client.Ask(t.Context(), leader.address, &remoting.Command{Code: remoting.DLedgerAppend, Body: []byte("{")})
	require.Error(t, err)
}

func TestDLedgerClientObeysBrokerPermission(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(updateBrokerConfig, "brokerPermission=4")
	o.refused(remoting.NoPermission, "does not allow writes", remoting.DLedgerAppend, `{"body":"aGVsbG8="}`)
	o.must(remoting.DLedgerGet, `{"beginIndex":1}`)
	o.must(updateBrokerConfig, "brokerPermission=2")
	o.refused(remoting.NoPermission, "does not allow reads", remoting.DLedgerGet, `{"beginIndex":1}`)
	o.must(remoting.DLedgerAppend, `{"body":"aGVsbG8="}`)
}

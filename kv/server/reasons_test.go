package server_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// reasons are those that a server has logged.
type reasons struct {
	slog.Handler
	mu   sync.Mutex
	told []string
}

func (r *reasons) Handle(_ context.Context, record slog.Record) error {
	record.Attrs(func(a slog.Attr) bool {
		if a.Key == "reason" {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.told = append(r.told, a.Value.String())
		}
		return true
	})
	return nil
}

func (r *reasons) has(reason string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.told {
		if t == reason {
			return true
		}
	}
	return false
}

// unready lists clusters with a node that is not ready. bring returns that node. Its page then has
// a line that contains these parts, and begins with the first.
var unready = map[string]struct {
	bring func(t *testing.T) (*testCluster, *testNode)
	line  []string
}{
	"a new cluster waits for its members": {func(t *testing.T) (*testCluster, *testNode) {
		c := newPartialCluster(t, 2)
		require.Eventually(t, func() bool { return !strings.Contains(strings.Join(c.nodes[0].server.Unready(), "\n"), "n2") },
			patience, time.Millisecond)
		return c, c.nodes[0]
	}, []string{"the node is new", "n3 does not answer at n3:7410", "start the others"}},
	"no majority": {func(t *testing.T) (*testCluster, *testNode) {
		c := newCluster(t, 3)
		leads, follows := c.leader("kv")
		for _, n := range c.nodes {
			if n != follows && n != leads {
				n.close(t)
			}
		}
		leads.close(t)
		return c, follows
	}, []string{"group kv knows no leader: no majority",
		"of 3 voters this node reaches 1, itself included, and 2 are needed", "does not answer"}},
	"peers that do not reach this node": {func(t *testing.T) (*testCluster, *testNode) {
		c := newCluster(t, 3)
		_, follows := c.leader("kv")
		for _, n := range c.nodes {
			if n != follows {
				c.Cut(n.index, follows.index)
			}
		}
		return c, follows
	}, []string{"group kv knows no leader: no majority",
		"accepted a connection but sends nothing: it has stalled, or can't reach this node at n2:7410"}},
	"a failed flush": {func(t *testing.T) (*testCluster, *testNode) {
		c := newCluster(t, 1)
		n, _ := c.leader("kv")
		c.failFlushesOfTheStore(n)
		refused(c, n, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("b")})
		return c, n
	}, []string{"group kv has stopped: ", "restart the node once the cause is fixed"}},
	"another group under the same id": {func(t *testing.T) (*testCluster, *testNode) {
		c := newCluster(t, 3)
		c.leader("log")
		n := c.nodes[0]
		_, err := n.node.OpenGroup(node.GroupOptions{ID: 9, Name: "here"})
		require.NoError(t, err)
		for _, other := range c.nodes[1:] {
			_, err := other.node.OpenGroup(node.GroupOptions{ID: 9, Name: "there"})
			require.NoError(t, err)
		}
		return c, n
	}, []string{"group here knows no leader: ", " has opened another group under this id", "configurations differ"}},
}

func readyz(s *server.Server) (int, string) {
	w := httptest.NewRecorder()
	s.Admin().ServeHTTP(w, httptest.NewRequest("GET", "/readyz", nil))
	return w.Code, w.Body.String()
}

// TestOneReason: the page, the log and the status say the same of a node that is not ready, and it
// is the true reason.
func TestOneReason(t *testing.T) {
	t.Parallel()
	for name, x := range unready {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c, n := x.bring(t)
				log := &reasons{Handler: silent.Handler()}
				var groups []server.Group
				for _, g := range n.node.Groups() {
					groups = append(groups, server.Group{ID: g.ID(), Name: g.Name(), Group: g})
				}
				s, err := server.New(server.Options{Node: n.node, Groups: groups, Cluster: "test", Members: c.members,
					Logger: slog.New(log)})
				require.NoError(t, err)
				defer s.Close()
				ctx := c.context()
				require.EventuallyWithT(t, func(t *assert.CollectT) { // the reason changes while more of the others answer
					code, body := readyz(s)
					require.Equal(t, http.StatusServiceUnavailable, code)
					at := max(0, strings.Index(body, x.line[0]))
					line, _, _ := strings.Cut(body[at:], "\n")
					for _, part := range x.line {
						require.Contains(t, line, part, body)
					}
					st := s.Report(ctx)
					said := []string{st.Unready}
					for _, g := range st.Groups {
						said = append(said, "group "+g.Name+" "+g.Unready)
					}
					require.Contains(t, said, line)
					require.True(t, log.has(line), line)
				}, patience, 100*time.Millisecond)
			})
		})
	}
}

// TestARemovedNodeSaysSo: it has no leader since it has no group any more, and starting others
// would not help.
func TestARemovedNodeSaysSo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, follows := c.leader("log")
		_, err := leads.node.Group("log").ChangeMembers(c.context(),
			[]raft.MemberChange{{Kind: raft.RemoveMember, ID: follows.id}}, nil)
		require.NoError(t, err)
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			require.Contains(t, strings.Join(follows.server.Unready(), "\n"),
				"group log knows no leader: this node is not one of its members")
		}, patience, 100*time.Millisecond)
	})
}

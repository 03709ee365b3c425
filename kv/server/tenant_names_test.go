package server_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// newSiteWithRivals returns a node on which every name that alice must not learn has the word "hidden". She has all
// rights on "mine", on "mine-log" and on "gone", which does not exist, and shares the store "shared" by prefix.
func newSiteWithRivals(t *testing.T, change ...func(*kv.HostOptions, *server.PortOptions)) *site {
	s := newSite(t, append(change, func(o *kv.HostOptions, _ *server.PortOptions) {
		o.Groups = append(o.Groups, kv.StoreGroup(3, "hidden-declared"))
	})...)
	for _, name := range []string{"hidden-store", "hidden-log", "mine", "mine-log", "shared"} {
		_, err := s.host.CreateGroup(t.Context(), model.NewGroup{Name: name, Log: strings.HasSuffix(name, "log")})
		require.NoError(t, err)
	}
	for _, name := range []string{"hidden-store", "shared"} {
		_, err := s.host.DB(name).Txn(t.Context(),
			model.Do(model.Append("hidden-stream", nil), model.Put(b("hidden-key"), nil)))
		require.NoError(t, err)
	}
	s.addUsers()
	s.grant(access.Rule{Rights: access.Admin, Group: "mine"}, access.Rule{Rights: access.Admin, Group: "mine-log"},
		access.Rule{Rights: access.Admin, Group: "gone"},
		access.Rule{Rights: access.Read | access.Write, Group: "shared", From: b("a/"), To: b("a0")})
	archive := &s.host.Collector().(*monitor.Monitor).Archive
	archive.Problem.Store(new("hidden-store can't be read"))
	archive.Refused.Store(true)
	archive.Loading.Store(new(func() string { return "the node waits for hidden-store" }))
	s.header.Set("Authorization", "Bearer alice-token")
	return s
}

// recordedConn keeps all bytes that a node sends.
type recordedConn struct {
	net.Conn
	mu   sync.Mutex
	sent []byte
}

func (c *recordedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent = append(c.sent, p[:n]...)
	return n, err
}

// ask sends one request on a new connection. It returns the bytes that the node has sent, and the error.
func (s *site) ask(token, group string, verb rpc.Verb, args rpc.Message) (sent string, _ error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	var recorded recordedConn
	dial := func(ctx context.Context, address string) (_ net.Conn, err error) {
		recorded.Conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
		return &recorded, err
	}
	conn, err := rpc.Dial(ctx, s.host.Addr("client"), rpc.ConnOptions{Token: token, PlainToken: true, Dial: dial})
	require.NoError(s.t, err)
	defer conn.Close()
	if verb.Streams() {
		var stream *rpc.Stream
		if stream, err = conn.Stream(ctx, group, verb, args); err == nil {
			err = stream.Next(ctx, &rpc.Empty{})
			stream.Close()
		}
	} else {
		err = conn.Call(ctx, group, verb, args, &rpc.Empty{})
	}
	require.NoError(s.t, ctx.Err(), "%v on %q", verb, group)
	recorded.mu.Lock()
	defer recorded.mu.Unlock()
	return string(recorded.sent), err
}

// validArgs has arguments for the verbs whose zero arguments are refused before anything is looked up.
var validArgs = map[rpc.Verb]rpc.Message{
	rpc.VerbGet:        &rpc.GetArgs{Key: b("a/k")},
	rpc.VerbPut:        &rpc.PutArgs{Key: b("a/k")},
	rpc.VerbWatch:      &rpc.WatchArgs{Revision: 1, Progress: true},
	rpc.VerbLogGet:     &rpc.LogGetArgs{Index: 1},
	rpc.VerbLogFollow:  &rpc.LogFollowArgs{From: 1},
	rpc.VerbReadStream: &rpc.ReadStreamArgs{Stream: "a/s"},
	rpc.VerbHolders:    &rpc.HoldersArgs{Keys: []rpc.LeaseKey{{Key: b("a/k")}}},
	rpc.VerbBusiest:    &rpc.BusiestArgs{Duration: 100 * time.Millisecond},
}

func TestNoVerbNamesAnotherTenant(t *testing.T) {
	s := newSiteWithRivals(t)
	sent, _ := s.ask("root-token", "", rpc.VerbStatus, &rpc.Empty{})
	require.Contains(t, sent, "the node waits for hidden-store")
	sent, _ = s.ask("alice-token", "", rpc.VerbStatus, &rpc.Empty{})
	require.Contains(t, sent, "mine-log")

	for verb := rpc.Verb(1); int(verb) < rpc.Verbs; verb++ {
		args := validArgs[verb]
		if args == nil {
			args = server.ArgsOf(verb)
		}
		for _, group := range []string{"", "mine", "mine-log", "shared", "gone", "kv"} {
			sent, _ := s.ask("alice-token", group, verb, args)
			require.NotContains(t, sent, "hidden", "%v on %q", verb, group)
		}
		answer := func(group string) string {
			_, err := s.ask("alice-token", group, verb, args)
			return strings.ReplaceAll(fmt.Sprint(err), group, "GROUP")
		}
		for _, group := range []string{"hidden-store", "hidden-log"} {
			require.Equal(t, answer("nowhere"), answer(group), "%v confirms a guessed name", verb)
		}
	}
}

// allPages returns the address of each route of the admin port, and of each template of the console.
func (s *site) allPages() []string {
	pages := []string{"/?all", "/?part=main", "/readyz?exclude=linearizable_read", "/debug/pprof/cmdline"}
	for _, pattern := range server.AdminPatterns(server.Of(s.host)) {
		pages = append(pages, strings.TrimSuffix(pattern[strings.Index(pattern, "/"):], "{$}"))
	}
	files, err := filepath.Glob("internal/console/*.html")
	require.NoError(s.t, err)
	require.NotEmpty(s.t, files)
	for _, file := range files {
		html, err := os.ReadFile(file)
		require.NoError(s.t, err)
		for _, name := range find(string(html), `define "(\w+)"`) {
			for _, group := range []string{"", "mine", "mine-log", "shared", "gone", "nowhere"} {
				pages = append(pages, "/console/"+name+"?group="+group)
			}
		}
	}
	return pages
}

func TestNoPageNamesAnotherTenant(t *testing.T) {
	identify := func(r *http.Request) (string, error) {
		return strings.TrimSuffix(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), "-token"), nil
	}
	for name, identify := range map[string]func(*http.Request) (string, error){"token": nil, "Identify": identify} {
		t.Run(name, func(t *testing.T) {
			s := newSiteWithRivals(t, func(_ *kv.HostOptions, p *server.PortOptions) {
				p.Identify = identify
			})
			for _, page := range s.allPages() {
				require.NotContains(t, s.request(page, nil).Body.String(), "hidden-", page)
			}
			for _, page := range statusPages {
				require.Contains(t, s.get(http.StatusOK, page), "mine-log")
			}
			s.header.Set("Authorization", "Bearer root-token")
			for _, page := range append([]string{"/metrics", "/readyz", "/healthz"}, statusPages...) {
				require.Contains(t, s.request(page, nil).Body.String(), "hidden-store", page)
			}
		})
	}
}

func TestMetricsAndProfilesNeedARightOnAllGroups(t *testing.T) {
	s := newSite(t)
	s.addUsers()
	web := httptest.NewServer(s.pages) // Profiles need a connection on loopback.
	defer web.Close()
	for _, test := range []struct {
		rule access.Rule
		want int
	}{
		{access.Rule{Rights: access.Read}, http.StatusOK},
		{access.Rule{Rights: access.Members}, http.StatusOK},
		{access.Rule{Rights: access.Admin, Group: "log"}, http.StatusForbidden},
		{access.Rule{Rights: access.Lease}, http.StatusForbidden},
		{access.Rule{Rights: access.Read, From: b("a/"), To: b("a0")}, http.StatusForbidden},
	} {
		s.grant(test.rule)
		for _, page := range []string{"/metrics", "/debug/pprof/cmdline"} {
			code, body := get(t, web.Client(), web.URL+page, "alice-token")
			require.Equal(t, test.want, code, "%v: %s: %.200s", test.rule, page, body)
		}
	}
}

func TestAClientThatSeesNoGroupStillLearnsTheLeaderAndMembers(t *testing.T) {
	s := newSite(t)
	s.addUsers()
	s.grant(access.Rule{Rights: access.Read, Group: "elsewhere"})
	address := s.host.Addr("client")
	conn, err := rpc.Dial(t.Context(), address, rpc.ConnOptions{Token: "alice-token", PlainToken: true})
	require.NoError(t, err)
	defer conn.Close()
	var status rpc.NodeStatus
	require.NoError(t, conn.Call(t.Context(), "", rpc.VerbStatus, &rpc.Empty{}, &status))
	require.Len(t, status.Groups, 1)
	require.Empty(t, status.Groups[0].Name)
	require.Equal(t, status.ID, status.Groups[0].Leader)
	require.Equal(t, address, status.Groups[0].Members[0].Client)

	c, err := client.Open(client.Options{Endpoints: []string{address}, Token: "alice-token"})
	require.NoError(t, err)
	defer c.Close()
	nodes, err := c.Status(t.Context())
	require.NoError(t, err)
	require.Empty(t, nodes[0].Groups)
	require.Empty(t, nodes[0].Report.Groups)
}

func TestWhoeverEditsTheRolesSeesAllNames(t *testing.T) {
	s := newSiteWithRivals(t)
	s.grant(access.Rule{Rights: access.Admin, Group: "kv"})
	require.Contains(t, s.get(http.StatusOK, "/status"), "hidden-log")
}

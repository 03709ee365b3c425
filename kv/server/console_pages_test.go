package server_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

func numbered(format string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf(format, i))
	}
	return names
}

func TestEveryKeyIsReachable(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			s := newSite(t, func(o *kv.HostOptions, _ *server.PortOptions) { o.Engine = engine })
			require.Contains(t, s.get(http.StatusOK, "/console/keys"), "This store is empty")
			keys := slices.Concat(numbered("flat/%03d", 250), numbered("tree/%03d/leaf", 120), []string{
				"/", "//", "flat", "flat/", "flat0", "\x00", " ", "a+b&c=d#e%41", "../..", `"x"`,
				"\xff/\xff", "\xff\xff", "tree/100",
				strings.Repeat("\xff", kvlimit.MaxKeyBytes), strings.Repeat("x", kvlimit.MaxKeyBytes-1) + "/"})
			s.put(keys...)
			slices.Sort(keys)

			var found []string
			var browse func(address string)
			browse = func(address string) {
				page := s.get(http.StatusOK, address)
				found = append(found, rows(page, "key")...)
				for _, link := range find(page, `(?:class="folder"|rel="next") href="([^"]+)"`) {
					browse(link)
				}
			}
			browse("/console/keys")
			require.ElementsMatch(t, keys, found)

			require.Equal(t, keys, s.all("/console/keys?flat=true", "key"))
			for _, address := range []string{"/console/keys?flat=true", "/console/keys?prefix=tree/"} {
				forward, last := s.walk(address, "next", "key", "prefix")
				backward, _ := s.walk(last, "prev", "key", "prefix")
				require.Equal(t, forward, backward)
			}
			require.Equal(t, []string{"\xff/\xff"}, s.all(`/console/keys?q="\xff/"`, "key"))
		})
	}
}

func TestHistoryOfAKey(t *testing.T) {
	s := newSite(t)
	for _, value := range numbered("v%02d", 25) {
		s.apply(model.Put([]byte("k"), []byte(value)))
	}
	page := s.get(http.StatusOK, "/console/key?key=k")
	require.Len(t, rows(page, "at"), 20)
	older := s.get(http.StatusOK, find(page, `older" href="([^"]+)"`)[0])
	require.Equal(t, []string{"5", "4", "3", "2", "1"}, rows(older, "at"))
	require.Contains(t, older, "\nv04</pre>")

	require.NoError(t, s.store.Compact(t.Context(), 23))
	page = s.get(http.StatusOK, "/console/key?key=k")
	require.Equal(t, []string{"25", "24", "23"}, rows(page, "at"))
	require.Contains(t, page, "have been compacted")
	s.get(http.StatusGone, "/console/key?key=k&at=3")

	s.apply(model.Delete([]byte("k")))
	require.Contains(t, s.get(http.StatusOK, "/console/key?key=k"), "does not exist")
	deletion := find(s.get(http.StatusOK, "/console/changes?prefix=k"), `delete<td><a href="([^"]+)"`)
	require.Contains(t, s.get(http.StatusOK, deletion[0]), "\nv24</pre>")
}

func TestValuesAreBoundedAndInert(t *testing.T) {
	s := newSite(t)
	keysInKeys := append(bytes.Repeat([]byte{0x81}, 60), bytes.Repeat([]byte{0xa0}, 61)...) // doubles 60 times as JSON
	for name, c := range map[string]struct{ value, format, want string }{
		"html":    {"<i>&", "text", "&lt;i&gt;&amp;"},
		"bidi":    {"a\u202eb\u3164", "text", `a<span class="escape">\u202e</span>b<span class="escape">\u3164</span>`},
		"json":    {` {"<i>" : [ ], "n":12345678901234567890}`, "json", "&#34;&lt;i&gt;&#34;</span>: [],\n"},
		"msgpack": {"\x81\xa1a\xa3<i>", "msgpack", "&#34;&lt;i&gt;&#34;"},
		"binary":  {"\xff\x00<i>", "hex", "..&lt;i&gt;"},
		"deep":    {strings.Repeat("\x91", 100_000) + "\x01", "hex", "91 91"},
		"nested":  {strings.Repeat("[", 9000) + strings.Repeat("]", 9000), "text", "[[["},
		"bomb":    {string(keysInKeys), "hex", "81 81"},
		"huge":    {strings.Repeat("\x01<", kvlimit.MaxValueBytes/2), "hex", "of 4,186,112"},
	} {
		s.apply(model.Put([]byte(name), []byte(c.value)))
		page := s.get(http.StatusOK, "/console/key?key="+name)
		require.Contains(t, page, `id="value" class="`+c.format+`"`, name)
		require.Contains(t, page, c.want, name)
		for _, format := range []string{"text", "json", "msgpack", "hex", "other", "text&byte=18446744073709551615"} {
			page = s.get(http.StatusOK, "/console/key?key="+name+"&as="+format)
			require.NotContains(t, page, "<i>")
			require.Less(t, len(page), 1<<20)
		}
		file := s.request("/console/key?download=1&key="+name, nil)
		require.Equal(t, "application/octet-stream", file.Header().Get("Content-Type"))
		require.True(t, file.Body.String() == c.value, name)
	}
	require.NotContains(t, s.get(http.StatusOK, "/console/keys")+s.get(http.StatusOK, "/console/changes"), "<i>")
}

func TestPagesOfTextSplitNoCharacter(t *testing.T) {
	s := newSite(t)
	value, shown := strings.Repeat("€", 30_000), ""
	s.apply(model.Put([]byte("k"), []byte(value)))
	for next := []string{"/console/key?key=k"}; next != nil; {
		page := s.get(http.StatusOK, next[0])
		s.apply(model.Put([]byte("k"), nil)) // the pages stay at their revision
		shown, next = shown+find(page, `\n(.*)</pre>`)[0], find(page, `rel="next" href="([^"]+)"`)
	}
	require.True(t, shown == value)
}

func TestEveryChangeIsReachable(t *testing.T) {
	s := newSite(t)
	var keys []string
	for i, n := range []int{1, 3, 130, 50, 1, 49, 2} {
		revision := numbered(fmt.Sprintf("a/%d/%%03d", i), n)
		s.put(revision...)
		s.put("other")
		keys = append(keys, revision...)
	}
	slices.Reverse(keys)
	require.Equal(t, keys, s.all("/console/changes?prefix=a/", "key"))
}

func TestAFeedContinuesWhereItEnded(t *testing.T) {
	s := newSite(t)
	for _, feed := range []struct {
		address, param string
		add            func(n int)
	}{
		{"/console/changes", "key", func(n int) { s.put(numbered("k%03d", n)...) }},
		{"/console/stream?name=s", "name", func(n int) { s.apply(slices.Repeat([]model.Op{model.Append("s", nil)}, n)...) }},
		{"/console/log?group=log", "index", func(n int) {
			_, err := s.host.Log("log").AppendBatch(t.Context(), slices.Repeat([][]byte{{1}}, n), model.AppendOptions{})
			require.NoError(t, err)
		}},
	} {
		feed.add(5)
		page := s.get(http.StatusOK, feed.address)
		before := len(rows(page, feed.param))
		for _, n := range []int{3, 0, 50, 70} {
			if n > 0 {
				feed.add(n)
			}
			page = s.get(http.StatusOK, find(page, `data-poll="([^"]+)"`)[0])
			shown, gap, _ := strings.Cut(page, `class="gap"`)
			require.Contains(t, page, "data-continues")
			require.Len(t, rows(shown, feed.param), min(n, 50), feed.address)
			require.Equal(t, n > 50, gap != "", feed.address)
		}
		require.Len(t, s.all(feed.address, feed.param), before+123)
	}
	poll := find(s.get(http.StatusOK, "/console/stream?name=s"), `data-poll="([^"]+)"`)[0]
	s.apply(model.DeleteStream("s"))
	s.get(http.StatusNotFound, poll)
	s.apply(slices.Repeat([]model.Op{model.Append("s", nil)}, 200)...)
	require.NotContains(t, s.get(http.StatusOK, poll), "data-continues", "it is another stream now")
}

func TestStreamsAndLeasesArePaged(t *testing.T) {
	s := newSite(t)
	streams, keys := numbered("s%03d", 130), numbered("k%03d", 130)
	var ids []string
	var ops []model.Op
	for i := range streams {
		require.NoError(t, s.store.GrantID(t.Context(), kv.LeaseID(i+1), time.Hour))
		put := model.Put([]byte(keys[i]), nil)
		put.Lease = 7
		ids, ops = append(ids, strconv.Itoa(i+1)), append(ops, put, model.Append(streams[i], []byte("body")))
	}
	for id := len(ids) + 1; id <= 220; id++ { // more than twice a page
		require.NoError(t, s.store.GrantID(t.Context(), kv.LeaseID(id), time.Hour))
		ids = append(ids, strconv.Itoa(id))
	}
	s.apply(ops...)
	require.Equal(t, streams, s.all("/console/streams", "name"))
	require.Equal(t, streams[120:], s.all("/console/streams?q=s12", "name"))
	require.Equal(t, streams[5:6], s.all("/console/streams?q=s005", "name"))
	require.Contains(t, s.get(http.StatusOK, "/console/message?name=s005"), "\nbody</pre>")
	require.Equal(t, ids, s.all("/console/leases", "id"))
	require.Equal(t, keys, s.all("/console/lease?id=7", "key"))
}

func TestConsumersAreListedForThoseWhoMayReadThem(t *testing.T) {
	s := newSite(t)
	s.apply(model.SetRetention("s", model.Retention{RemoveConsumed: true}), model.Append("s", nil),
		model.Put([]byte("@consumers/s@sender/offset"), []byte(`{"offset":0,"error":"<b>","work":{}}`)),
		model.Put([]byte("@consumers/s@sender/count/dead"), []byte("7")))
	require.Contains(t, s.get(http.StatusOK, "/console/stream?name=s"), "retention until consumed")
	s.addUsers("s", "@consumers/s@", "t", "@consumers/u@")
	s.signIn("alice", "alice-token")
	require.Regexp(t, `>sender<.*>1<.*>7<.*&lt;b&gt;`, s.get(http.StatusOK, "/console/consumers?name=s"))
	s.get(http.StatusForbidden, "/console/consumers?name=t")
	s.get(http.StatusForbidden, "/console/consumers?name=u")
}

// addDeadLetters writes the keys of workers with dead letters.
func (s *site) addDeadLetters(stream, consumer string, dead int) {
	prefix := "@consumers/" + stream + "@" + consumer + "/"
	s.apply(model.Put([]byte(prefix+"offset"), []byte(`{"offset":0,"work":{}}`)),
		model.Put([]byte(prefix+"count/dead"), fmt.Append(nil, dead)))
}

func TestStreamsAreListedWithTheirDeadLetters(t *testing.T) {
	s := newSite(t)
	s.apply(model.Append("a", nil), model.Append("b", nil), model.Append("c", nil), model.Append("d", nil))
	s.addDeadLetters("a", "mailer", 7)
	s.addDeadLetters("a", "sender", 2)
	s.addDeadLetters("c", "sender", 4)
	for i := range 101 {
		s.addDeadLetters("d", fmt.Sprint("sender", i), 1)
	}
	column := func() []string {
		return find(s.get(http.StatusOK, "/console/streams"), `>(\w+)(?:</\w+>)?<td[^>]*>unlimited`)
	}
	require.Equal(t, []string{"9", "0", "4", "unknown"}, column(), "d has too many consumers")
	require.Regexp(t, `/console/consumers\?[^"]*name=a[^"]*">9<`, s.get(http.StatusOK, "/console/streams"))

	s.addUsers("a", "b", "c", "@consumers/a@sender/", "@consumers/c@")
	s.signIn("alice", "alice-token")
	require.Equal(t, []string{"unknown", "unknown", "4"}, column())
	s.changeAccess(readRole("a"))
	require.Equal(t, []string{"unknown"}, column())
}

func TestBackupsAreListed(t *testing.T) {
	dir := t.TempDir()
	s := newSite(t, func(o *kv.HostOptions, _ *server.PortOptions) {
		o.Archive = kv.ArchiveOptions{Storage: archive.Dir(dir), Interval: 100 * time.Millisecond}
	})
	s.put("k")
	require.Eventually(t, func() bool {
		return strings.Contains(s.request("/console/backups", nil).Body.String(), " to 1<td")
	}, time.Minute, 20*time.Millisecond)
	require.Contains(t, s.get(http.StatusOK, "/console/backups"), "<dd>writes the archive")
}

func TestTheNumbersOfALockAreExplained(t *testing.T) {
	s := newSite(t)
	holder, err := coord.NewSession(t.Context(), s.store, coord.SessionOptions{TTL: time.Hour})
	require.NoError(t, err)
	defer holder.Close(t.Context())
	_, err = coord.NewMutex(holder, "l").Lock(t.Context())
	require.NoError(t, err)
	require.Regexp(t, `(?s)>Fencing token<.*>holder<.*A fencing token is a revision.*A lease is the ID`,
		s.get(http.StatusOK, "/console/locks"))
}

func TestTrimmedEntriesAreNotCounted(t *testing.T) {
	s := newSite(t)
	log := s.host.Log("log")
	at, err := log.AppendBatch(t.Context(), slices.Repeat([][]byte{{1}}, 100), model.AppendOptions{})
	require.NoError(t, err)
	require.NoError(t, log.Trim(t.Context(), at[60].Index))
	remaining := s.host.Group("log").Committed() + 1 - at[60].Index
	require.Contains(t, s.get(http.StatusOK, "/console/logs"), fmt.Sprintf(">%d<", remaining))
}

// failingLater is a storage whose listings can be made to fail.
type failingLater struct {
	archive.Storage
	fails atomic.Bool
}

func (s *failingLater) List(ctx context.Context, dir string) ([]string, error) {
	if s.fails.Load() {
		return nil, os.ErrPermission
	}
	return s.Storage.List(ctx, dir)
}

func TestAnUnreadableArchiveIsReported(t *testing.T) {
	storage := &failingLater{Storage: archive.Dir(t.TempDir())}
	s := newSite(t, func(o *kv.HostOptions, _ *server.PortOptions) { o.Archive.Storage = storage })
	storage.fails.Store(true)
	defer storage.fails.Store(false)
	require.Contains(t, s.get(http.StatusOK, "/console/backups"), "The archive can&#39;t be read")
}

func TestBadAddressesAreExplained(t *testing.T) {
	s := newSite(t)
	for address, status := range map[string]int{
		"nothing": 404, "keys?group=<i>": 404, "keys?group=log": 400, "keys?from=%zz": 400, "key": 400,
		"keys?prefix=" + strings.Repeat("x", 5000): 400, "key?key=k&at=<i>": 400, "key?key=k&at=9": 404,
		"key?key=k&download=1": 404, "log": 400, "log?group=kv": 400, "entry?group=kv&index=1": 400,
		"entry?group=log&index=99": 404, "stream?name=s": 404, "stream": 400, "lease?id=5": 404, "lease": 400,
	} {
		page := s.get(status, "/console/"+address)
		require.Contains(t, page, `role="alert"`, address)
		require.NotContains(t, page, "<i>")
	}
	require.Equal(t, http.StatusMethodNotAllowed, s.request("/console/keys", map[string][]string{}).Code)
}

func TestPagesFollowCreatedAndDroppedGroups(t *testing.T) {
	s := newSite(t)
	_, err := s.host.CreateGroup(t.Context(), model.NewGroup{Name: "events", Log: true})
	require.NoError(t, err)
	require.Contains(t, s.get(http.StatusOK, "/console/logs"), "events")
	require.NoError(t, s.host.DropGroup(t.Context(), "events"))
	require.NotContains(t, s.get(http.StatusOK, "/console/logs"), "events")
	s.get(http.StatusNotFound, "/console/log?group=events")
}

func TestANewReplicaShowsNothingAsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) {
			o.Frontends[0] = server.Frontend(server.PortOptions{
				ClientListener: o.Frontends[0].Endpoints[0].Listener,
				AdminAccess:    server.AdminAccess{Data: server.AccessOpen},
			})
		}})
		c.Crash(0)
		c.Wipe(2)
		c.Restart(2)
		s := &site{t, c.Host(2), c.Store(2), server.Of(c.Host(2)).Admin(), http.Header{}}
		s.get(http.StatusServiceUnavailable, "/console/keys")
		s.get(http.StatusServiceUnavailable, "/console/log?group=log")
		require.Contains(t, s.get(http.StatusOK, "/console/logs"), "not ready on this node")
	})
}

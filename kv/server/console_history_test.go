package server_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func pollOf(page string) string { return find(page, `data-poll="([^"]+)"`)[0] }

func TestAFeedMarksWhatWasRemovedBeforeItsPoll(t *testing.T) {
	s := newSite(t)
	s.put("k1")
	poll := pollOf(s.get(http.StatusOK, "/console/changes"))
	for _, key := range []string{"k2", "k3", "k4", "k5"} {
		s.put(key)
	}
	require.NoError(t, s.store.Compact(t.Context(), 1))
	require.NotContains(t, s.get(http.StatusOK, poll), "compacted", "the viewer has seen revision 1")
	require.NoError(t, s.store.Compact(t.Context(), 3))
	page := s.get(http.StatusOK, poll)
	require.Equal(t, []string{"k5", "k4"}, rows(page, "key"))
	require.Contains(t, page, "revisions 2 to 3 were compacted")
	require.NotContains(t, page, "Too many")
	require.NotContains(t, s.get(http.StatusOK, pollOf(page)), "compacted")
	require.Contains(t, s.get(http.StatusOK, "/console/changes?before=3"), "before revision 4 have been compacted")

	s.put(numbered("many%02d", 60)...)
	require.Regexp(t, "Too many.*revisions 2 to 3 were compacted", s.get(http.StatusOK, poll))

	s.apply(model.Append("s", nil))
	poll = pollOf(s.get(http.StatusOK, "/console/stream?name=s"))
	s.apply(slices.Repeat([]model.Op{model.Append("s", nil)}, 4)...)
	s.apply(model.TrimStream("s", 4))
	require.Contains(t, s.get(http.StatusOK, poll), "offsets 1 to 3 were removed")
}

func TestAFeedDoesNotContinueInANewGroupOfTheSameName(t *testing.T) {
	s := newSite(t)
	create := func(key string, n int) {
		for _, g := range []model.NewGroup{{Name: "shop"}, {Name: "events", Log: true}} {
			_, err := s.host.CreateGroup(t.Context(), g)
			require.NoError(t, err)
		}
		for range n {
			ops := []model.Op{model.Put([]byte(key), nil), model.Append("s", []byte(key))}
			_, err := s.host.Store("shop").Txn(t.Context(), model.Txn{Success: ops})
			require.NoError(t, err)
			_, err = s.host.Log("events").Append(t.Context(), []byte(key))
			require.NoError(t, err)
		}
	}
	create("former", 2)
	var polls []string
	for _, address := range []string{"changes?group=shop", "stream?group=shop&name=s", "log?group=events"} {
		polls = append(polls, pollOf(s.get(http.StatusOK, "/console/"+address)))
	}
	require.NoError(t, s.host.DropGroup(t.Context(), "shop"))
	require.NoError(t, s.host.DropGroup(t.Context(), "events"))
	create("latter", 6)
	for _, poll := range polls {
		page := s.get(http.StatusOK, poll)
		require.NotContains(t, page, "data-continues", poll)
		require.Contains(t, page, "was dropped and created again", poll)
		require.Equal(t, 6, strings.Count(page, ">latter<"), poll)
		require.Contains(t, s.get(http.StatusOK, pollOf(page)), "data-continues", poll)
	}
}

func TestAHistorySaysWhereItEnds(t *testing.T) {
	s := newSite(t)
	const address = "/console/key?key=k"
	require.NotContains(t, s.get(http.StatusOK, address), "deleted")
	s.apply(model.Put([]byte("k"), []byte("former")), model.Put([]byte("k2"), nil))
	s.apply(model.Delete([]byte("k2")))
	require.NotContains(t, s.get(http.StatusOK, address+"&at=1"), "delete")
	s.apply(model.Delete([]byte("k")))
	require.Contains(t, s.get(http.StatusOK, address), "deleted at revision 3")

	s.put("k")
	s.put("k")
	page := s.get(http.StatusOK, address)
	require.Contains(t, page, "The history ends at a delete. The key was deleted at revision 3")
	earlier := s.get(http.StatusOK, find(page, `href="([^"]+)">Show its earlier`)[0])
	require.Contains(t, earlier, "\nformer</pre>")
	require.Contains(t, earlier, "deleted after this revision")
	require.Contains(t, earlier, "ends where the key was created")

	require.NoError(t, s.store.Compact(t.Context(), 3))
	require.Contains(t, s.get(http.StatusOK, address), "Any earlier versions have been compacted")
}

func TestDecodedValuesAreMarked(t *testing.T) {
	s := newSite(t)
	for name, value := range map[string]string{"packed": "\x80", "text": "{}"} {
		s.apply(model.Put([]byte(name), []byte(value)), model.Append(name, []byte(value)),
			model.Put([]byte(name+"/row/1"), []byte(value)))
		for _, address := range []string{"keys?prefix=", "key?key=", "changes?prefix=", "stream?name=", "table?name="} {
			page := s.get(http.StatusOK, "/console/"+address+name)
			require.Contains(t, page, ">{}<", address)
			require.Equal(t, name == "packed", strings.Contains(page, `class="decoded"`), address+name)
		}
	}
}

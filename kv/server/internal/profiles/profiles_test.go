package profiles

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func fetch(method, page, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	Serve(w, httptest.NewRequest(method, Path+page, strings.NewReader(body)))
	return w
}

func TestPages(t *testing.T) {
	const gzipMagic = "\x1f\x8b"
	address := fmt.Sprintf("%#x", reflect.ValueOf(Serve).Pointer())
	for _, c := range []struct {
		page   string
		status int
		text   string
	}{
		{"", http.StatusOK, `href="./heap?debug=1"`},
		{"cmdline", http.StatusOK, "profiles.test"},
		{"goroutine?debug=2", http.StatusOK, "TestPages"},
		{"heap?gc=1", http.StatusOK, gzipMagic},
		{"allocs?seconds=0.001", http.StatusOK, gzipMagic},
		{"profile?seconds=0.001", http.StatusOK, gzipMagic},
		{"trace?seconds=0.001", http.StatusOK, " trace\x00"},
		{"symbol?1+" + address, http.StatusOK, "profiles.Serve\n"},
		{"nothing", http.StatusNotFound, `no profile "nothing"`},
		{"heap?seconds=-1", http.StatusBadRequest, "positive"},
		{"heap?seconds=NaN", http.StatusBadRequest, "positive"},
		{"heap?seconds=1&debug=1", http.StatusBadRequest, "no debug"},
	} {
		w := fetch(http.MethodGet, c.page, "")
		require.Equal(t, c.status, w.Code, c.page)
		require.Contains(t, w.Body.String(), c.text, c.page)
	}
	require.Contains(t, fetch(http.MethodPost, "symbol", address).Body.String(), "profiles.Serve\n")
}

func TestASecondCPUProfileIsRefused(t *testing.T) {
	require.NoError(t, pprof.StartCPUProfile(new(bytes.Buffer)))
	defer pprof.StopCPUProfile()
	w := fetch(http.MethodGet, "profile", "")
	require.Equal(t, http.StatusInternalServerError, w.Code)
	require.Contains(t, w.Body.String(), "already in use")
}

var things = pprof.NewProfile("things")

func TestADeltaProfileHasOnlyTheChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var grows, shrinks []*int
		for round := range 2 { // the same stacks in both rounds
			for range 10 {
				grows, shrinks = append(grows, new(int)), append(shrinks, new(int))
				things.Add(grows[len(grows)-1], 1)
				if round == 0 {
					things.Add(shrinks[len(shrinks)-1], 1)
				}
			}
			if round == 0 {
				things.Add(new(int), 1) // unchanged
				go func() {
					var changes []int64
					profile, err := eachSample(fetch(http.MethodGet, "things?seconds=5", "").Body, func(_ string, s message) {
						changes = append(changes, int64(s.numbers(sampleValues)[0]))
					})
					require.NoError(t, err)
					require.ElementsMatch(t, []int64{10, -1}, changes)
					require.Equal(t, []uint64{uint64(5 * time.Second)}, profile.numbers(profileDuration))
				}()
				synctest.Wait()
				things.Remove(shrinks[0])
			}
		}
		time.Sleep(6 * time.Second)
	})
}

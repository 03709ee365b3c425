package server_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestADroppedStoreIsNamed(t *testing.T) {
	s := newSite(t)
	_, err := s.host.CreateGroup(t.Context(), kv.NewGroup{Name: "acme"})
	require.NoError(t, err)
	require.NoError(t, s.host.DropGroup(t.Context(), "acme"))
	for _, page := range []string{"keys?", "key?key=k&", "changes?", "tables?", "streams?", "leases?", "locks?"} {
		require.Contains(t, s.get(http.StatusNotFound, "/console/"+page+"group=acme"),
			"The cluster has no store named &#34;acme&#34;", page)
	}
	require.Contains(t, s.get(http.StatusNotFound, "/console/log?group=events"), "no log named &#34;events&#34;")
}

package rights

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ofNodes are the texts in a status that never name a group, a stream or a consumer.
var ofNodes = []string{
	"ID", "Version", "Client", "Peer", "Admin", "Etcd", "Dir", "Lineage", "Nodes", "CatalogVoters", "Voters", "Learners",
	"Role", "Leader", "Engine", "Members", "Code", "Severity", "Restored",
}

// fill sets all other texts, so that a new field fails the test until it is filtered or listed.
func fill(v reflect.Value, text string) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), text)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), text)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && !slices.Contains(ofNodes, field.Name) {
				fill(value, text)
			}
		}
	}
}

func TestNoFieldOfTheStatusEscapesTheFilter(t *testing.T) {
	filled := func() (status model.NodeStatus) {
		fill(reflect.ValueOf(&status).Elem(), "a consumer")
		status.Groups[0].Name = "shared"
		status.Cluster.Groups[0].Name = "shared"
		status.Problems[0].Groups[0] = "shared"
		return status
	}
	seenWith := func(rule access.Rule) string {
		state, _, err := new(access.State).Apply([]access.Change{
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetRole(access.Role{Name: "tenant", Rules: []access.Rule{rule}}),
			access.SetUser(access.User{Name: "alice", Roles: []string{"tenant"}}),
		})
		require.NoError(t, err)
		status := filled()
		seen := SightOf(state.User("alice"), "kv").Status(status)
		require.Equal(t, filled(), status, "other viewers share the status")
		require.NotEmpty(t, seen.Unready, "all callers agree on the health")
		require.Len(t, seen.Problems, 1)
		text, err := json.Marshal(seen)
		require.NoError(t, err)
		return string(text)
	}
	require.NotRegexp(t, "shared|a consumer", seenWith(access.Rule{Rights: access.Admin, Group: "mine"}))
	byPrefix := seenWith(access.Rule{Rights: access.Read, Group: "shared", From: []byte("a"), To: []byte("b")})
	require.Contains(t, byPrefix, "shared")
	require.NotContains(t, byPrefix, "a consumer")
	require.Contains(t, seenWith(access.Rule{Rights: access.Read, Group: "shared"}), `"cause":"a consumer"`)
}

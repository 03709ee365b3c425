package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// withUsers runs f with a client of the store that holds the users, whichever store --group names.
func withUsers(ctx context.Context, conn *connect.Flags, f func(context.Context, *client.Client) error) error {
	other := ""
	err := conn.With(ctx, func(ctx context.Context, c *client.Client) error {
		name, _, err := usersStore(ctx, *conn, c)
		switch {
		case err != nil:
			return err
		case name == c.Group():
			return f(ctx, c)
		}
		other = name
		return nil
	})
	if other == "" {
		return err
	}
	conn.Group = other
	return conn.With(ctx, f)
}

// withNamedStore runs a change of users in the store that --group names, and explains a failure if another store
// holds them. It does not make the change there, because the operator may have meant it for the named store alone.
func withNamedStore(ctx context.Context, conn *connect.Flags, f func(context.Context, *client.Client) error) error {
	return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
		failure := f(ctx, c)
		if failure == nil || errors.Is(failure, client.ErrUncertain) {
			return failure
		}
		if name, certain, _ := usersStore(ctx, *conn, c); certain && name != c.Group() {
			return fmt.Errorf("--group: expected %s, which has the users of all groups, found %s; nothing was done",
				name, c.Group())
		}
		return failure
	})
}

// usersStore returns the store that has users or roles, and tries that of c first. If there is none, the result is
// the store with the lowest ID, and is not certain.
func usersStore(ctx context.Context, conn connect.Flags, c *client.Client) (name string, certain bool, _ error) {
	switch has, err := holdsUsers(ctx, c); {
	case has:
		return c.Group(), true, nil
	case errors.Is(err, client.ErrDenied), errors.Is(err, client.ErrUnavailable), err != nil && conn.Group != "":
		return "", false, err
	}
	brief, cancel := context.WithTimeout(ctx, connect.StatusWait(ctx))
	defer cancel()
	nodes, err := c.Status(brief)
	if err != nil {
		return "", false, err
	}
	stores := storesOn(nodes)
	if len(stores) == 0 {
		return "", false, errors.New("the cluster has no key-value group, and so no users")
	}
	if !slices.ContainsFunc(nodes, func(n client.NodeStatus) bool { return n.Report.Auth }) {
		stores = stores[:1] // There may be no users to find, so don't depend on every store.
	}
	for _, name := range stores {
		conn.Group = name
		err := conn.With(ctx, func(ctx context.Context, c *client.Client) (err error) {
			certain, err = holdsUsers(ctx, c)
			return err
		})
		if certain || err != nil { // The caller's own request reports the error.
			return name, certain, nil
		}
	}
	return stores[0], false, nil
}

// holdsUsers reports whether a store has records that only the users' store can have.
func holdsUsers(ctx context.Context, c *client.Client) (bool, error) {
	state, _, err := c.Access(ctx)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(state.Records(), func(r access.Change) bool {
		return r.Kind == kvop.AccessUser || r.Kind == kvop.AccessRole
	}), nil
}

// storesOn returns the names of the nodes' stores, in the order of their IDs.
func storesOn(nodes []client.NodeStatus) (names []string) {
	var groups []client.GroupStatus
	for _, n := range nodes {
		groups = append(groups, n.Groups...)
	}
	slices.SortFunc(groups, func(a, b client.GroupStatus) int { return cmp.Compare(a.ID, b.ID) })
	for _, g := range groups {
		if g.Machine != "" {
			names = append(names, g.Name)
		}
	}
	return slices.Compact(names)
}

package subgroups

import (
	"context"
	"encoding/json"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
)

// KeyPrefix, followed by a group's name, is the key of its settings.
const KeyPrefix = "groups/"

// Decode returns the settings in a group's key. Fields that cannot be parsed keep their defaults.
func Decode(name string, item kv.Item) (Group, error) {
	g := Default(name)
	_ = json.Unmarshal(item.Value, &g)
	return g, nil
}

// Catalog looks up groups in memory. It is safe for concurrent use.
type Catalog struct {
	store  *kv.Store
	groups *mirror.Mirror[string, Group]
}

// NewCatalog returns a Catalog of the store's groups, which are mirrored by name.
func NewCatalog(store *kv.Store, groups *mirror.Mirror[string, Group]) *Catalog {
	return &Catalog{store, groups}
}

// Find returns a group's settings, or the defaults and false if it does not exist.
func (c *Catalog) Find(name string) (Group, bool) {
	if g, ok := c.stored(name); ok {
		return g, true
	}
	return Default(name), IsBuiltIn(name)
}

func (c *Catalog) stored(name string) (Group, bool) {
	g, err := c.groups.Peek().Get(name)
	return g, err == nil
}

func (c *Catalog) size() int { return c.groups.Peek().Len() }

// All returns all groups by name, and a revision that grows when they change.
func (c *Catalog) All() (map[string]Group, kv.Revision) {
	snapshot := c.groups.Peek()
	all := make(map[string]Group, snapshot.Len())
	for _, name := range builtIn {
		all[name] = Default(name)
	}
	for e := range snapshot.All() {
		all[e.Key] = e.Value
	}
	return all, snapshot.Revision()
}

// Sync blocks until the catalog has all completed changes. It needs a quorum.
func (c *Catalog) Sync(ctx context.Context) error {
	_, err := c.groups.Sync(ctx)
	return err
}

// await blocks until the catalog has reached a revision.
func (c *Catalog) await(ctx context.Context, revision kv.Revision) error {
	_, err := c.groups.Wait(ctx, revision)
	return err
}

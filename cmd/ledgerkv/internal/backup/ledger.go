package backup

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// offline holds the flags of the verbs that read ledgers from disk.
type offline struct {
	out   output.Format
	group string
	live  bool
	// withCatalog makes find return the catalogs, too.
	withCatalog bool
}

func (o *offline) define(flags *flag.FlagSet) {
	o.out.Define(flags)
	o.defineWhere(flags)
}

// defineWhere declares the flags without -o.
func (o *offline) defineWhere(flags *flag.FlagSet) {
	flags.StringVar(&o.group, "group", "",
		"select only the group with this `name or id`; omit this flag if DIR is a group's directory")
	flags.BoolVar(&o.live, "live", false, "read even if the node is running; data that the node is writing may look damaged")
}

// ledgerLocation is the location of a ledger on disk.
type ledgerLocation struct {
	dir string
	// node is the node's directory, empty when the ledger was named directly.
	node string
	// name is the group's name from the node file or the node's configuration, or else its id.
	name string
	// unlisted is true if the node file is readable and does not list the group.
	unlisted bool
	// machine is true if the node file lists the group as having a state machine.
	machine bool
	// retired is true if the group was dropped or has moved, and the node has yet to delete its files.
	retired bool
}

// CatalogName is the name of the cluster's catalog for --group.
const CatalogName = "(catalog)"

func (p ledgerLocation) isCatalog() bool {
	return p.node != "" && filepath.Base(p.dir) == datadir.CatalogDir
}

// ClusterFileIn returns a node's cluster file, or an empty one if it can't be read.
func ClusterFileIn(dir string) *identity.File {
	if id, err := node.ReadIdentity(fs.ReadOnly, dir); err == nil {
		if f, err := identity.Load(fs.ReadOnly, dir, id.Directory); err == nil {
			return f
		}
	}
	return new(identity.File)
}

// withoutHidden removes a node's catalog and retired replicas, unless the flags ask for them. A name means
// a retired replica only if no current one has it.
func (o *offline) withoutHidden(places []ledgerLocation) []ledgerLocation {
	current := slices.ContainsFunc(places, func(p ledgerLocation) bool { return !p.retired && p.name == o.group })
	return slices.DeleteFunc(places, func(p ledgerLocation) bool {
		return (p.retired && (o.group == "" || current)) || (p.isCatalog() && o.group == "" && !o.withCatalog)
	})
}

// named returns the ledger's name for output.
func (p ledgerLocation) named(in *ledger.Inspection) string {
	return string(in.Identity.Node) + " " + p.name
}

// nodesIn returns dir if it is a node's directory, and otherwise the node directories in it, as dev
// creates them.
func nodesIn(dir string) ([]string, error) {
	if isNode(dir) {
		return []string{dir}, nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var nodes []string
	for _, e := range entries {
		if sub := filepath.Join(dir, e.Name()); isNode(sub) {
			nodes = append(nodes, sub)
		}
	}
	return nodes, nil
}

// isNode reports whether a directory looks like a node's, damaged or not.
func isNode(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, datadir.NodeFile))
	return err == nil || isDir(filepath.Join(dir, datadir.GroupsDir))
}

// find returns the ledgers in dir, which is the directory of a group, of a node, or of a dev cluster.
func (o *offline) find(dir string) ([]ledgerLocation, error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, err
	}
	var places []ledgerLocation
	if _, err := os.Stat(filepath.Join(dir, "GROUP")); err == nil {
		places = []ledgerLocation{groupLocation(dir)}
	} else {
		nodes, err := nodesIn(dir)
		if err != nil {
			return nil, err
		}
		for _, n := range nodes {
			more, err := ledgersIn(n)
			if err != nil {
				return nil, err
			}
			places = append(places, o.withoutHidden(more)...)
		}
	}
	if places == nil {
		return nil, fmt.Errorf("%s holds no ledger: expected the directory of a node (which holds groups), "+
			"of a group (which holds a file GROUP), or of several nodes", dir)
	}
	if o.group != "" {
		places = slices.DeleteFunc(places, func(p ledgerLocation) bool {
			return p.name != o.group && !isGroupID(p.dir, o.group)
		})
		if len(places) == 0 {
			return nil, fmt.Errorf("%s has no group %q", dir, o.group)
		}
	}
	return places, o.checkUse(places)
}

// groupLocation returns the ledger in a group's directory, with the enclosing node directory if any.
func groupLocation(dir string) ledgerLocation {
	p := ledgerLocation{dir: dir, name: filepath.Base(dir)}
	if absolute, err := filepath.Abs(dir); err == nil {
		if owner := filepath.Dir(filepath.Dir(absolute)); isNode(owner) {
			p.dir, p.name, p.node = absolute, filepath.Base(absolute), owner
		} else if owner := filepath.Dir(absolute); isNode(owner) && filepath.Base(absolute) == datadir.CatalogDir {
			p = catalogOf(owner)
		}
	}
	return p
}

func catalogOf(dir string) ledgerLocation {
	return ledgerLocation{dir: filepath.Join(dir, datadir.CatalogDir), node: dir, name: CatalogName, machine: true}
}

func isGroupID(dir, text string) bool {
	id, err := strconv.ParseUint(text, 10, 64)
	return err == nil && filepath.Base(dir) == datadir.ReplicaName(node.GroupID(id))
}

// ledgersIn returns the ledgers in a node's directory, including any that the node file lists but
// that are missing.
func ledgersIn(dir string) ([]ledgerLocation, error) {
	ids, err := fs.ReadOnly.List(filepath.Join(dir, datadir.GroupsDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	names, listed, machines := groupNamesIn(dir), ids, map[string]bool{}
	if id, err := node.ReadIdentity(fs.ReadOnly, dir); err == nil {
		listed = nil
		for _, g := range id.Groups {
			listed = append(listed, datadir.ReplicaName(g.ID))
			names[uint64(g.ID)], machines[datadir.ReplicaName(g.ID)] = g.Name, g.Machine
		}
	}
	ids = append(slices.Clone(ids), listed...)
	slices.Sort(ids)
	var places []ledgerLocation
	cluster := ClusterFileIn(dir)
	for _, id := range slices.Compact(ids) {
		p := ledgerLocation{
			dir: filepath.Join(dir, datadir.GroupsDir, id), node: dir, name: id,
			unlisted: !slices.Contains(listed, id),
		}
		p.machine = machines[id]
		if id, err := strconv.ParseUint(id, 16, 64); err == nil {
			p.name = strconv.FormatUint(id, 10)
			if name := names[id]; name != "" {
				p.name = name
			}
			if g := cluster.Group(node.GroupID(id)); g.Retired != 0 {
				p.name = g.Name
				p.machine = g.Machine
				p.retired = true
			}
		}
		places = append(places, p)
	}
	if cluster.Catalog != nil {
		places = append(places, catalogOf(dir))
	}
	return places, nil
}

func isDir(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

// groupNamesIn returns the group names that a node's configuration contains, by group id.
func groupNamesIn(dir string) map[uint64]string {
	names := map[uint64]string{}
	c, err := config.Load(dir)
	if err != nil {
		return names
	}
	c.SetDefaults()
	for _, g := range c.Groups {
		names[g.ID] = g.Name
	}
	return names
}

// checkUse refuses directories that running nodes use.
func (o *offline) checkUse(places []ledgerLocation) error {
	if o.live {
		return nil
	}
	checked := map[string]bool{}
	for _, p := range places {
		lock := filepath.Join(p.node, datadir.LockFile)
		if _, err := os.Stat(lock); p.node == "" || checked[p.node] || err != nil {
			continue
		}
		checked[p.node] = true
		held, err := fs.ReadOnly.Lock(lock)
		if errors.Is(err, fs.ErrLocked) {
			return fmt.Errorf("%s is in use by a running node: stop it first, or read it anyway with --live", p.node)
		}
		if err != nil {
			return err
		}
		if err := held.Close(); err != nil {
			return err
		}
	}
	return nil
}

// filesOf returns a node's files as its next start would see them, with the journal replayed. If
// the journal can't be read, it returns the error and the files as they are, without the data that
// only the journal holds.
func filesOf(dir string) (fs.FS, error) {
	if dir == "" {
		return fs.ReadOnly, nil
	}
	files, err := instance.View(fs.ReadOnly, dir)
	if err != nil {
		return fs.ReadOnly, err
	}
	return files, nil
}

func (p ledgerLocation) inspect(files fs.FS) (*ledger.Inspection, error) {
	in, err := ledger.Inspect(files, p.dir)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.dir, explainFault(err))
	}
	return in, nil
}

func explainFault(err error) error {
	var denied *os.PathError
	if errors.Is(err, os.ErrPermission) && errors.As(err, &denied) {
		return fmt.Errorf("could not be read: %w", denied)
	}
	return err
}

// errIncomplete means that everything readable was visited, but entries may be missing.
var errIncomplete = errors.New("entries may be missing: those that only the journal holds")

// each inspects the ledgers one at a time. If a journal could not be read, it visits them all and
// then returns errIncomplete.
func (o *offline) each(call *cli.Call, visit func(p ledgerLocation, in *ledger.Inspection) error) error {
	places, err := o.find(call.Args[0])
	if err != nil {
		return err
	}
	return inspectAll(call, places, visit)
}

func inspectAll(
	call *cli.Call, places []ledgerLocation, visit func(p ledgerLocation, in *ledger.Inspection) error,
) error {
	var incomplete error
	without := "" // the last node whose journal could not be read
	for _, p := range places {
		files, err := filesOf(p.node)
		if err != nil && without != p.node {
			incomplete, without = errIncomplete, p.node
			fmt.Fprintf(call.Err, "%s: %v\n", p.node, explainFault(err))
		}
		in, err := p.inspect(files)
		if err != nil {
			return err
		}
		if err := visit(p, in); err != nil {
			return err
		}
	}
	return incomplete
}

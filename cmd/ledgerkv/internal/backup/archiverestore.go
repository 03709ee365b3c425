package backup

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

const backupRestoreHelp = "" +
	`Creates the data directory of a new node from an archive. Each group is restored as of its last
backup, or as of --time. With --revision, one store is restored to that revision. The command finds
the last time in the archive at which the store was at that revision, and restores the other groups
to about that time. The new node forms a cluster by itself. Nodes with empty data directories can
then join it. The archive's data is verified before it is written to --dir. Restore on one machine
only: a restored node does not start if one of its peers or seeds was restored separately.

With --time or --revision, the users, roles, tokens and passwords still come from the latest backup,
so that nothing revoked works again. If the earlier point has users, the command fails if that backup
can't be read, has no users, or has disabled authentication. --old-users restores those of the
earlier point instead. Reading the users needs space for their store in $TMPDIR.

A damaged snapshot is replaced by an older one and the log. After other damage, the error names the
last time that can be restored. Pass that as --time, or restore the intact groups with --only.

Log indexes and stream offsets are preserved. The command computes a revision from this machine's
clock, and raises each store to at least that revision. The computed revision is normally above
every revision of the original cluster. It may be too low if the clock is wrong, or if that
cluster's revisions were raised past the clock-based value. In those cases, set --min-revision above
the original revisions. Every lease restarts with its full TTL. "After a restore" in
docs/guides/coordination.md describes the effects on watches, locks and log readers.

The archive does not contain the nodes' settings, such as TLS and log retention. To keep those
settings, put the old config.json into --dir first, or name it with --config. The command creates or
updates the configuration file, unless a restored group runs your own state machine. With --id or
--peer, the command removes the other nodes from the "peers" list in that file. It also removes this
node's entry if the peer address changes. It keeps "seeds" if the node is one of several seeds, or
has no "peers" and keeps its ID and address.

The new cluster is the archived one's successor, which its clients follow. With the setting
"archive", it takes the archive over once the old cluster is gone, and otherwise after "backup create
--take-over". Its stores run no job until then, or until "stream resume --all". With another name
(--cluster), it needs a new archive. For a trial, pass --rehearsal. The settings are then saved in
--dir, without the archive and the other nodes, and a file named with --config stays unchanged.

The command refuses a directory that already holds a node's groups. If the command is interrupted,
run it again with a new directory.`

func backupRestoreVerb() cli.Verb {
	return cli.Verb{
		Name: "backup restore", Args: "ARCHIVE", Min: 1, Max: 1, Closes: true,
		Short: "create a new cluster's first node from a backup archive",
		Long:  backupRestoreHelp,
		Examples: [][2]string{
			{"@ backup restore /mnt/backups/orders --dir data",
				"restore the latest state; without a config.json, the node will use the default ports"},
			{"@ backup restore s3://backups/orders --identity key.txt --time 2026-03-01T09:30:00Z \\\n" +
				"    --dir data/n1 --peer host-a:7412 --client host-a:7411",
				"restore an encrypted archive as of a time"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the archive holds no backup, or none for the time or revision"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var r archiveRestore
			r.from.define(flags)
			r.point.define(flags)
			r.out.Define(flags)
			r.defineSettings(flags)
			flags.StringVar(&r.source.Dir, "dir", "", "data `directory` of the new node (required)")
			r.source.Define(flags)
			flags.StringVar(&r.store, "group", "",
				"`name` of the store that --revision refers to (default the store with the lowest group ID)")
			flags.Var(&r.only, "only", "comma-separated `names` of the groups to restore, including the store that holds "+
				"the users (default all)")
			flags.Uint64Var(&r.minRevision, "min-revision", 0,
				"raise each store to at least this `revision`, and proceed even if this machine's clock is "+
					"behind the timestamps in the archive")
			flags.BoolVar(&r.oldUsers, "old-users", false, "restore the users, roles, tokens and passwords of --time or "+
				"--revision, even revoked ones (default those of the latest backup)")
			flags.BoolVar(&r.rehearsal, "rehearsal", false, rehearsalUsage)
			return r.run
		},
	}
}

// archiveRestore holds the flags of "backup restore".
type archiveRestore struct {
	from        archiveFlags
	point       pointFlags
	settings    config.Flags
	out         output.Format
	source      config.Source
	store       string
	only        listValue
	minRevision uint64
	oldUsers    bool
	rehearsal   bool
}

// defineSettings declares the server's flags that apply to a restore.
func (r *archiveRestore) defineSettings(flags *flag.FlagSet) {
	cli.DefineSome(flags, r.settings.Define, true, "id", "cluster", "client", "peer", "admin", "etcd", "engine")
	describe := func(name, usage, fallback string) {
		flags.Lookup(name).Usage = usage + " (default from config.json, or else " + fallback + ")"
	}
	describe("id", "`ID` of this node", "n1")
	describe("cluster", "`name` of the new cluster", "from the archive")
	describe("etcd", "`host:port` to listen on for etcd clients", "off")
	describe("engine", "storage `engine` of the stores: pebble or btree", "pebble")
	for _, name := range []string{"client", "peer", "admin"} {
		describe(name, "`host:port` of the node's "+name+" port", "the default port on 127.0.0.1")
	}
}

func (r *archiveRestore) run(ctx context.Context, call *cli.Call) error {
	if r.source.Dir == "" {
		return cli.Misuse("--dir is required: the directory of the new node")
	}
	if r.store != "" && !call.AnyGiven("revision") {
		return cli.Misuse("--group needs --revision; to choose groups, use --only")
	}
	if r.store != "" && len(r.only) > 0 && !slices.Contains(r.only, r.store) {
		return cli.Misuse("expected --only to include %q, the store that --revision refers to, found %q",
			r.store, r.only.String())
	}
	if r.oldUsers && !call.AnyGiven("time", "revision") {
		return cli.Misuse("--old-users needs --time or --revision")
	}
	if err := r.point.check(call); err != nil {
		return err
	}
	progress := output.NewProgressLine(call.Err, "reading")
	a, err := r.from.open(call.Args[0], progress)
	if err != nil {
		return err
	}
	catalog, err := a.Open(ctx)
	if err != nil {
		return explainArchive(call.Args[0], err)
	}
	moved := call.AnyGiven("id", "peer") || r.rehearsal
	c, _, err := r.configure(catalog, currentGroups(catalog), moved)
	if err != nil {
		return err
	}
	declared, err := r.declaredStores(catalog)
	if err != nil {
		return err
	}
	restored, err := kv.RestoreArchive(ctx, a, kv.RestoreArchiveOptions{
		Dir: r.source.Dir, Node: kv.NodeID(c.ID), Cluster: c.Cluster, Step: progress.SetStep,
		Time: r.point.time.Time, Revision: kv.Revision(r.point.revision), Store: r.store, OldUsers: r.oldUsers,
		MinRevision: kv.Revision(r.minRevision), Rehearsal: r.rehearsal, Groups: r.only, UsersStore: c.UsersGroup(),
		DeclaredStores: declared,
	})
	progress.Clear()
	if err != nil {
		return explainArchive(call.Args[0], err)
	}
	if restored.Unconfirmed {
		fmt.Fprintln(call.Err, "warning: this backup was "+UnconfirmedNote)
	}
	if len(restored.Missing) > 0 {
		fmt.Fprintf(call.Err, "warning: the archive has no backup of the groups %q\n", restored.Missing)
	}
	if len(restored.Stale) > 0 {
		fmt.Fprintf(call.Err,
			"warning: the backups of the groups %q end earlier or are misdated, so they may lack writes\n",
			restored.Stale)
	}
	if len(restored.Damaged) > 0 {
		fmt.Fprintf(call.Err, "warning: the files %q are damaged; an older snapshot and the log were used instead\n",
			restored.Damaged)
	}
	if restored.OldUsers && !r.oldUsers {
		fmt.Fprintln(call.Err, "warning: the restored point has no users, and the latest backup can't be read; "+
			"if the cluster had users by then, add them again before clients can reach it")
	}
	report := RestoreJSON{RestoredNode: restored, Dir: r.source.Dir, rehearsal: r.rehearsal}
	report.renamed = restored.Cluster != catalog.Cluster
	if !slices.ContainsFunc(restored.Groups, func(g kv.RestoredGroup) bool { return g.Kind == archive.Machine }) {
		if c, err = r.saveSettings(catalog, restored.Groups, moved); err != nil {
			return fmt.Errorf("the data was restored, but not the settings; remove %s and repeat: %w",
				r.source.Dir, err)
		}
		report.Start, report.Join = startCommands(r.source, &c)
	}
	report.Resume = r.resumeCommands(call, &c, restored.Groups, declared)
	if r.out == output.JSON {
		return output.WriteJSON(call.Out, report)
	}
	return report.print(call.Out, &c, r.source.Path())
}

// currentGroups returns the groups of an archive's latest state.
func currentGroups(catalog *archive.Catalog) (groups []kv.RestoredGroup) {
	for _, g := range catalog.Series[len(catalog.Series)-1].Groups {
		if g.Dropped.IsZero() {
			groups = append(groups, kv.RestoredGroup{Group: g.Group, Placement: g.Placement})
		}
	}
	return groups
}

// declaredStores returns the stores that the saved settings will declare even if they are not restored.
func (r *archiveRestore) declaredStores(catalog *archive.Catalog) (stores []node.HeldGroup, _ error) {
	saved, err := r.source.Load()
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = declareGroups(&saved, catalog, nil)
	}
	for _, g := range saved.Groups {
		if g.Kind == config.KindKV {
			size := cmp.Or(g.SegmentSize, defaultSegmentSizes[g.Kind])
			stores = append(stores, node.HeldGroup{ID: node.GroupID(g.ID), Name: g.Name, Machine: true, SegmentSize: size})
		}
	}
	return stores, err
}

// saveSettings writes the settings for the groups that were restored, and returns them.
func (r *archiveRestore) saveSettings(
	catalog *archive.Catalog, groups []kv.RestoredGroup, moved bool,
) (config.Config, error) {
	c, changed, err := r.configure(catalog, groups, moved)
	if err != nil {
		return c, err
	}
	expected, _ := identity.Parse(c.ClusterID)
	if restored := ClusterFileIn(r.source.Dir); !restored.Matches(expected) {
		c.ClusterID = restored.ID.String()
		changed = true
	}
	if r.rehearsal {
		r.source.File = "" // The live cluster may use that file.
		c.Archive = config.Archive{}
	}
	if changed || r.rehearsal {
		err = r.source.Save(&c)
	}
	return c, err
}

// declareGroups makes a configuration declare the restored groups, except for those that were created at
// run time. It removes the groups that were dropped.
func declareGroups(c *config.Config, catalog *archive.Catalog, groups []kv.RestoredGroup) error {
	for _, s := range catalog.Series {
		for _, g := range s.Groups {
			restored := slices.ContainsFunc(groups, func(x kv.RestoredGroup) bool { return x.ID == g.ID })
			c.Groups = slices.DeleteFunc(c.Groups, func(x config.Group) bool {
				return (restored && g.Placement != nil && x.Name == g.Name) ||
					(!restored && !g.Dropped.IsZero() && x.ID == uint64(g.ID))
			})
		}
	}
	for _, g := range groups {
		if g.Placement != nil {
			continue
		}
		if err := addGroup(c, g.Group); err != nil {
			return err
		}
	}
	return nil
}

// configure returns the new node's settings: those in its directory, the flags, and the archive's
// groups. changed reports whether they differ from the file. If the node has moved to another name or
// address, the file's members no longer apply.
func (r *archiveRestore) configure(
	catalog *archive.Catalog, groups []kv.RestoredGroup, moved bool,
) (c config.Config, changed bool, err error) {
	saved, err := r.source.Load()
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return c, false, err
	}
	missing := err != nil
	c = saved
	c.Groups, c.Peers = slices.Clone(c.Groups), slices.Clone(c.Peers)
	if moved {
		c.Peers, c.Seeds, c.Join, c.Rejoin, c.Replace = nil, nil, false, false, ""
	}
	if err := r.settings.Apply(&c); err != nil {
		return c, false, cli.Misuse("%v", err)
	}
	if moved {
		keepAddresses(&c, saved)
	}
	c.Cluster = cmp.Or(c.Cluster, catalog.Cluster)
	if err := declareGroups(&c, catalog, groups); err != nil {
		return c, false, fmt.Errorf("%s: %w", r.source.Path(), err)
	}
	ids := catalog.Lineage
	if c.ClusterID != "" && len(ids) > 0 && !slices.Contains(ids, strings.ToLower(c.ClusterID)) {
		return c, false, fmt.Errorf("%s expects cluster %q, but the archive belongs to %q; "+
			"name another archive, or remove cluster_id; nothing was changed", r.source.Path(), c.ClusterID, ids[0])
	}
	c.SetDefaults()
	saved.SetDefaults()
	if !r.rehearsal && seedsApply(&c, &saved) {
		c.Seeds = saved.Seeds
	}
	// The archive's own names are accepted as they are.
	known := &node.Identity{Cluster: node.ClusterID(catalog.Cluster)}
	for _, g := range c.Groups {
		known.Groups = append(known.Groups, node.HeldGroup{ID: node.GroupID(g.ID), Name: g.Name})
	}
	if err := errors.Join(c.Validate(), c.CheckNames(known)); err != nil {
		return c, false, fmt.Errorf("the settings can't be used:\n%w", err)
	}
	return c, missing || !reflect.DeepEqual(c, saved), nil
}

// seedsApply reports whether the saved seeds still describe the node's cluster: the node is one of several
// seeds, or has kept its name and address. Other seeds could lead it to the old cluster after a loss of its disk.
func seedsApply(c, saved *config.Config) bool {
	if len(saved.Seeds) > 1 && slices.Contains(saved.Seeds, c.Self().Peer) {
		return true
	}
	return len(c.Peers) == 0 && c.ID == saved.ID && c.Peer == saved.Peer
}

// keepAddresses keeps the node's own entry in the old list of members, unless the node has moved to
// another peer address.
func keepAddresses(c *config.Config, saved config.Config) {
	id := cmp.Or(c.ID, "n1")
	unchanged := id == cmp.Or(saved.ID, "n1") && c.Peer == saved.Peer
	for _, p := range saved.Peers {
		if p.ID == id && (c.Peer == "" || c.Peer == p.Peer || unchanged) {
			c.Peers = []config.Peer{p}
		}
	}
}

// defaultSegmentSizes are the sizes that a configuration need not name, by the kind of group.
var defaultSegmentSizes = map[string]uint64{config.KindKV: 16 << 20, config.KindLog: 64 << 20}

// addGroup adds an archived group to a configuration.
func addGroup(c *config.Config, g archive.Group) error {
	want := config.Group{ID: uint64(g.ID), Name: g.Name, Kind: config.KindLog}
	switch g.Kind {
	case archive.Machine:
		return nil
	case archive.Store:
		want.Kind = config.KindKV
	}
	i := slices.IndexFunc(c.Groups, func(x config.Group) bool { return x.ID == want.ID || x.Name == want.Name })
	if i < 0 {
		i, c.Groups = len(c.Groups), append(c.Groups, want)
	}
	have := &c.Groups[i]
	if have.SegmentSize == 0 && g.SegmentSize != defaultSegmentSizes[want.Kind] {
		have.SegmentSize = g.SegmentSize
	}
	if have.ID != want.ID || have.Name != want.Name || have.Kind != want.Kind ||
		cmp.Or(have.SegmentSize, g.SegmentSize) != g.SegmentSize {
		return fmt.Errorf("group %d %q differs from the archive, which has %d:%s:%s with a segment_size of %d",
			have.ID, have.Name, want.ID, want.Name, want.Kind, g.SegmentSize)
	}
	return nil
}

// startCommands returns the commands that start the restored node, and a node that joins it.
func startCommands(source config.Source, c *config.Config) (start, join string) {
	var groups []string
	for _, g := range c.Groups {
		groups = append(groups, fmt.Sprintf("%d:%s:%s", g.ID, g.Name, g.Kind))
	}
	join = "ledgerkv server --dir DIR --id NAME --peer HOST:PORT --cluster " + output.ShellQuoted(c.Cluster)
	if !hasGroupSettings(c) && !reflect.DeepEqual(c.Groups, config.DefaultGroups()) {
		join += " --groups " + output.ShellQuoted(strings.Join(groups, ","))
	}
	return output.ServerCommand(source) + " --allow-join",
		join + " --allow-join --seeds " + output.ShellQuoted(listen.Dialable(c.Self().Peer))
}

// hasGroupSettings reports whether the groups have settings that --groups can't express.
func hasGroupSettings(c *config.Config) bool {
	return slices.ContainsFunc(c.Groups, func(g config.Group) bool {
		return !reflect.DeepEqual(g, config.Group{ID: g.ID, Name: g.Name, Kind: g.Kind})
	})
}

// RestoreJSON is the output of backup restore.
type RestoreJSON struct {
	kv.RestoredNode
	Dir string `json:"dir"`
	// Start and Join are empty if a group has a state machine that the server can't run.
	Start string `json:"start_command,omitempty"`
	Join  string `json:"join_command,omitempty"`
	// Resume has the command that ends the pause of each store.
	Resume []string `json:"resume_commands,omitempty"`

	rehearsal bool
	// renamed: the archive has another cluster name, so it refuses a takeover.
	renamed bool
}

func (r *RestoreJSON) usersSource() string {
	switch {
	case r.OldUsers:
		return "the restored point. Repeat later revocations"
	case r.UsersTime.IsZero():
		return "the latest backup"
	}
	return "the latest backup, of " + describeInstant(r.UsersTime, true)
}

// resumeCommands returns the command that resumes each restored store. It names the new node, because the default
// endpoints may lead to another cluster.
func (r *archiveRestore) resumeCommands(
	call *cli.Call, c *config.Config, groups []kv.RestoredGroup, declared []node.HeldGroup,
) (commands []string) {
	var stores []string
	for _, g := range groups {
		if g.Kind == archive.Store {
			stores = append(stores, g.Name)
		}
	}
	for _, g := range declared {
		if !slices.Contains(stores, g.Name) {
			stores = append(stores, g.Name)
		}
	}
	flags := []string{"--all", "--endpoints", listen.Dialable(c.Self().Client)}
	if file := c.SecretFile; file != "" {
		if !filepath.IsAbs(file) {
			file = filepath.Join(filepath.Dir(r.source.Path()), file)
		}
		flags = append(flags, "--secret-file", file)
	}
	for _, name := range stores {
		commands = append(commands, connect.Line(call, "stream resume", slices.Concat(flags, []string{"--group", name})...))
	}
	return commands
}

func (r *RestoreJSON) pauseText() string {
	if r.rehearsal || r.renamed {
		return "\nThe stores are paused, so that they don't repeat the old cluster's jobs. To start the jobs, run:\n"
	}
	return "\nThe stores are paused, and run no job until the cluster has taken the archive over.\n" +
		"To start the jobs without that, once the old cluster is gone, run:\n"
}

func (r *RestoreJSON) print(w io.Writer, c *config.Config, file string) error {
	var text strings.Builder
	fmt.Fprintf(&text, "restored node %s of cluster %s in %s\n", r.Node, r.Cluster, r.Dir)
	for _, g := range r.Groups {
		fmt.Fprintf(&text, "%s: up to entry %d", g.Name, g.Index)
		if !g.Time.IsZero() {
			fmt.Fprintf(&text, " of %s", describeInstant(g.Time, true))
		}
		if g.Kind == archive.Store {
			fmt.Fprintf(&text, "; revisions continue above %d", r.RevisionFloor-1)
		}
		text.WriteString("\n")
	}
	fmt.Fprintf(&text, "\nAny users, roles, tokens and passwords are those of %s.\n", r.usersSource())
	if r.Start == "" {
		text.WriteString("\nThe archive has an application's own state machine. " +
			"Open the directory with that application.\n")
	} else if r.rehearsal {
		fmt.Fprintf(&text, "\nThis is a rehearsal, unrelated to the archived cluster. Start it:\n  %s\n", r.Start)
	} else {
		fmt.Fprintf(&text, "\nStop any remaining node of the lost cluster. Then start this one:\n  %s\n", r.Start)
		fmt.Fprintf(&text, "Start each further node with an empty directory:\n  %s\n", r.Join)
		if hasGroupSettings(c) || c.TLS != nil {
			fmt.Fprintf(&text, "Its config.json needs the \"groups\" and any \"tls\" settings of %s.\n", file)
		}
		if c.SecretFile != "" {
			text.WriteString("It also needs the secret, with --secret-file.\n")
		}
		if !c.UsesTLS() {
			text.WriteString("Off loopback, every node needs a secret (--secret-file), certificates or --insecure.\n")
		}
		if r.renamed {
			text.WriteString("A cluster with a new name can't continue the old archive. Back it up to a new one.\n")
		} else {
			text.WriteString(takeOverText)
		}
	}
	if len(r.Resume) > 0 {
		text.WriteString(r.pauseText())
		fmt.Fprintf(&text, "  %s\n", strings.Join(r.Resume, "\n  "))
	}
	_, err := io.WriteString(w, text.String())
	return err
}

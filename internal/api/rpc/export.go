package rpc

// ExportKind is the type of an export request.
type ExportKind uint8

// The kinds of export requests.
const (
	// ExportGroups has no group. It is answered with one part that has Cluster, and the node then holds
	// its logs until the client ends the request.
	ExportGroups ExportKind = 0
	// ExportNewSnapshot and ExportOldestSnapshot are answered with a part that has Snapshot, and then
	// with the chunks.
	ExportNewSnapshot    ExportKind = 1
	ExportOldestSnapshot ExportKind = 2
	// ExportRecords is answered with the encoded records after an entry, as one chunk.
	ExportRecords ExportKind = 3
)

// ExportArgs asks one node for a part of a backup.
type ExportArgs struct {
	Kind ExportKind
	// The next four are for ExportRecords. Unconfirmed includes entries that are not known to be committed.
	AfterIndex, AfterTerm uint64
	MaxBytes              uint32
	Unconfirmed           bool
}

// ExportPart has a header, or a piece of a chunk. Partial means that the chunk continues in the next
// part. Mismatch, if set, is why the log does not have the entry after which records were requested.
type ExportPart struct {
	Data     []byte
	Partial  bool
	Mismatch string
	Cluster  *ExportedCluster
	Snapshot *ExportedSnapshot
	// Waiting marks a part that only says how many bytes of the snapshot the node has Written.
	Waiting bool
	Written uint64
}

// ExportedCluster is what a node can provide.
type ExportedCluster struct {
	Name     string
	Timeline uint64
	Groups   []ExportedGroup
	// The rest is as in archive.Cluster.
	Lineage   []string
	Rehearsal bool
	Existing  []GroupID
}

// GroupID is a group's ID in a list.
type GroupID struct{ ID uint64 }

// ExportedPlacement is an archive.Placement.
type ExportedPlacement struct {
	Replicas int
	Settings []byte
}

// ExportedGroup is an archive.GroupState. LastTerm is the term at the end of the replica's log.
type ExportedGroup struct {
	ID                            uint64
	Name, Kind                    string
	SegmentSize, Commit, LastTerm uint64
	Revision                      int64
	Unconfirmed                   bool
	Problem                       string
	Placement                     *ExportedPlacement
	Ages                          []byte
}

// ExportedSnapshot is an archive.Snapshot.
type ExportedSnapshot struct {
	Base, LogBase ExportedBase
	Revision      int64
	HasChunks     bool
}

// ExportedBase is a raft.Base with an encoded configuration.
type ExportedBase struct {
	Index, Term, Position uint64
	Checksum, Format      uint32
	Time                  int64
	Configuration         []byte
}

func (a *ExportArgs) fields(c *codec) {
	number(c, &a.Kind)
	number(c, &a.AfterIndex)
	number(c, &a.AfterTerm)
	number(c, &a.MaxBytes)
	c.bool(&a.Unconfirmed)
}

func (p *ExportPart) fields(c *codec) {
	c.bytes(&p.Data)
	c.bool(&p.Partial)
	c.string(&p.Mismatch)
	optional(c, &p.Cluster)
	optional(c, &p.Snapshot)
	c.bool(&p.Waiting)
	number(c, &p.Written)
}

func (e *ExportedCluster) fields(c *codec) {
	c.string(&e.Name)
	number(c, &e.Timeline)
	list(c, &e.Groups)
	c.strings(&e.Lineage)
	c.bool(&e.Rehearsal)
	list(c, &e.Existing)
}

func (g *GroupID) fields(c *codec) { number(c, &g.ID) }

func (p *ExportedPlacement) fields(c *codec) {
	c.int(&p.Replicas)
	c.bytes(&p.Settings)
}

func (g *ExportedGroup) fields(c *codec) {
	number(c, &g.ID)
	c.string(&g.Name)
	c.string(&g.Kind)
	number(c, &g.SegmentSize)
	number(c, &g.Commit)
	number(c, &g.LastTerm)
	c.int64(&g.Revision)
	c.bool(&g.Unconfirmed)
	c.string(&g.Problem)
	optional(c, &g.Placement)
	c.bytes(&g.Ages)
}

func (s *ExportedSnapshot) fields(c *codec) {
	c.message(&s.Base)
	c.message(&s.LogBase)
	c.int64(&s.Revision)
	c.bool(&s.HasChunks)
}

func (b *ExportedBase) fields(c *codec) {
	number(c, &b.Index)
	number(c, &b.Term)
	number(c, &b.Position)
	number(c, &b.Checksum)
	number(c, &b.Format)
	c.int64(&b.Time)
	c.bytes(&b.Configuration)
}

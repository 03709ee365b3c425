package identity

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"sort"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// FileName is the name of the cluster file in a node's directory.
	FileName = "CLUSTER"
	magic    = "LKVCLU\x00\x01"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// File is what a node must know about its cluster without a catalog quorum.
type File struct {
	// Directory and Timeline are those of the node file.
	Directory [16]byte
	Timeline  raft.Term
	Lineage
	// Format is the entry format with which a release up to 0.11 founded the cluster, or 0. Only those read it.
	Format uint32
	// Catalog is set once the directory holds a replica of the catalog.
	Catalog *catalog.Founding
	// Stopped is why the node must not serve, or empty. StoppedBy is the cluster that caused it.
	Stopped   string
	StoppedBy ID
	// Ignored are the clusters that the operator has forbidden to stop this node. A zero ID stands for
	// all clusters of older releases.
	Ignored []ID
	// IgnoredTimeline is the latest recovery that the operator has forbidden to stop this node.
	IgnoredTimeline raft.Term
	// Groups is sorted by ID.
	Groups []Group
}

// Group is a group that was created at run time or dropped, or whose replica here is dormant.
type Group struct {
	catalog.Definition
	// Placement is set for a group that was created at run time, even if it has no replica here.
	Placement *catalog.Placement
	// Claim is not 0 while the replica is dormant.
	Claim   uint64
	Dropped bool
	// Retired is when the replica was closed for good, in Unix seconds. It is 0 once its files are deleted.
	Retired uint64
}

// Code codes the fields.
func (f *File) Code(c *codec.Coder) {
	codec.UUID(c, &f.Directory)
	codec.Uint(c, &f.Timeline)
	f.Lineage.Code(c)
	codec.Uint(c, &f.Format)
	codec.Optional(c, &f.Catalog)
	codec.String(c, &f.Stopped)
	codec.UUID(c, &f.StoppedBy)
	codec.List(c, &f.Ignored, codec.UUID)
	codec.Uint(c, &f.IgnoredTimeline)
	codec.Records(c, &f.Groups)
}

// Code codes the fields.
func (g *Group) Code(c *codec.Coder) {
	g.Definition.Code(c)
	codec.Optional(c, &g.Placement)
	codec.Uint(c, &g.Claim)
	codec.Flags(c, &g.Dropped)
	codec.Uint(c, &g.Retired)
}

// Clone returns a copy that can be changed. The values that its pointers refer to are shared.
func (f *File) Clone() *File {
	clone := *f
	clone.Ignored = slices.Clone(f.Ignored)
	clone.Groups = slices.Clone(f.Groups)
	return &clone
}

// Equal reports whether two files have the same content.
func (f *File) Equal(other *File) bool {
	// The groups can be many, and encoding them is slow.
	a, b := *f, *other
	a.Groups, b.Groups = nil, nil
	return bytes.Equal(codec.Encode(a.Code), codec.Encode(b.Code)) && slices.EqualFunc(f.Groups, other.Groups, sameGroup)
}

func sameGroup(a, b Group) bool {
	if a.Placement != nil && b.Placement != nil && *a.Placement == *b.Placement {
		b.Placement = a.Placement
	}
	return a == b
}

func (f *File) find(id raft.GroupID) (int, bool) {
	// slices.BinarySearchFunc would copy a Group for each comparison.
	return sort.Find(len(f.Groups), func(i int) int { return cmp.Compare(id, f.Groups[i].ID) })
}

// Group returns the record of a group, or a zero one.
func (f *File) Group(id raft.GroupID) Group {
	if i, found := f.find(id); found {
		return f.Groups[i]
	}
	return Group{}
}

// CreatedAtRunTime reports whether the file lists a group as created at run time.
func (f *File) CreatedAtRunTime(id raft.GroupID) bool { return f.Group(id).Placement != nil }

// HasManagedGroups reports whether the file lists a group that was created at run time or dropped.
func (f *File) HasManagedGroups() bool {
	return slices.ContainsFunc(f.Groups, func(g Group) bool { return g.Placement != nil || g.Dropped })
}

// Edit changes the record of a group. It removes a record that is no longer needed.
func (f *File) Edit(d catalog.Definition, edit func(*Group)) {
	i, found := f.find(d.ID)
	if !found {
		f.Groups = slices.Insert(f.Groups, i, Group{})
	}
	g := &f.Groups[i]
	g.Definition = d
	edit(g)
	if *g == (Group{Definition: d}) {
		f.Groups = slices.Delete(f.Groups, i, i+1)
	}
}

// CopyGroups brings the groups that were created at run time up to date. It forgets a dropped one once the
// directory has no files of it.
func (f *File) CopyGroups(s *catalog.State, held func(catalog.Definition) bool) {
	for _, g := range s.Groups {
		if g.Placement != nil && !g.Dropped && !g.Hidden() {
			f.Edit(g.Definition, func(x *Group) { x.Placement = g.Placement })
		}
	}
	for i, g := range f.Groups {
		f.Groups[i].Dropped = g.Dropped || (s.IsDropped(g.Definition) && !held(g.Definition))
	}
	f.Groups = slices.DeleteFunc(f.Groups, func(g Group) bool { return g.Dropped && g.Placement != nil && g.Retired == 0 })
}

// Save replaces the file durably. The file holds two copies, so that it survives damage to one.
func (f *File) Save(fsys fs.FS, dir string) error {
	b := append([]byte(magic), codec.Encode(f.Code)...)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return fs.WriteFileAtomic(fsys, dir, path.Join(dir, FileName), bytes.Repeat(b, 2))
}

// Load reads the file of the directory with the given UUID. If there is none, it returns an empty one.
func Load(fsys fs.FS, dir string, directory [16]byte) (*File, error) {
	name := path.Join(dir, FileName)
	raw, err := fs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return &File{Directory: directory}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", name, err)
	}
	f, err := decodeFile(raw[:len(raw)/2])
	if err != nil {
		f, err = decodeFile(raw[len(raw)/2:])
	}
	if err != nil {
		return nil, fmt.Errorf(`%s is damaged: %w; see docs/operations/recovery.md, "A file is damaged"`, name, err)
	}
	if f.Directory != directory { // It is left over from an earlier node.
		return &File{Directory: directory}, nil
	}
	return f, nil
}

func decodeFile(b []byte) (*File, error) {
	end := len(b) - crc32.Size
	if end < len(magic) || binary.LittleEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli) {
		return nil, errors.New("its checksum is wrong")
	}
	if string(b[:len(magic)]) != magic {
		return nil, codec.ErrMalformed
	}
	f := new(File)
	return f, codec.Decode(b[len(magic):end], f.Code)
}

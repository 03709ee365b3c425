package catalog

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The methods of this file define the formats of docs/internals/format/cluster.md.

// The format is the first byte of an entry and of a snapshot. Each has the lowest format that can hold it, so that
// a cluster without Voters and Zone can be downgraded.
const (
	basicFormat    = 1
	extendedFormat = 2
	restoreFormat  = 3
	replaceFormat  = 4
	uploadFormat   = 5
)

func (x *Command) format() uint8 {
	switch {
	case x.Part != nil, x.Swap != nil && x.Swap.Upload != 0, x.Restore != nil && x.Restore.Upload != 0:
		return uploadFormat
	case x.Swap != nil, x.Restore != nil && x.Restore.Source.needsReplaceFormat():
		return replaceFormat
	case x.Restore != nil, x.Reply != nil, x.Abandon != 0:
		return restoreFormat
	case x.Announce != nil, x.Assign != nil, x.Recover != nil: // The basic format lacks these commands.
		return extendedFormat
	case x.Report != nil && x.Report.Term != 0: // Its reports have no term.
		return extendedFormat
	default:
		return basicFormat
	}
}

// needsReplaceFormat reports whether a source has a field that earlier formats would lose.
func (s *Source) needsReplaceFormat() bool { return s.Replaces != 0 || len(s.Before) > 0 }

func (s *State) format() uint8 {
	if s.Uploaded {
		return uploadFormat
	}
	if s.Replaced {
		return replaceFormat
	}
	if s.Restored {
		return restoreFormat
	}
	if s.Extended {
		return extendedFormat
	}
	return basicFormat
}

// Entry returns the body of an entry with as many of the commands as fit in limit bytes, but at least one.
func Entry(commands []Command, limit int) (body []byte, used int) {
	var format uint8 = basicFormat
	for i := range commands {
		format = max(format, commands[i].format())
	}
	for size := 8; used < len(commands); used++ {
		size += len(encode(format, commands[used].Code)) - 1
		if size > limit && used > 0 {
			break
		}
	}
	commands = commands[:used]
	return encode(format, func(c *codec.Coder) { codec.Records(c, &commands) }), used
}

func encode(format uint8, code func(*codec.Coder)) []byte {
	return append([]byte{format}, codec.Encode(inFormat(format, code))...)
}

func decode(b []byte, code func(*codec.Coder)) error {
	if len(b) == 0 || b[0] < basicFormat || b[0] > uploadFormat {
		return codec.ErrMalformed
	}
	return codec.Decode(b[1:], inFormat(b[0], code))
}

func inFormat(format uint8, code func(*codec.Coder)) func(*codec.Coder) {
	return func(c *codec.Coder) {
		c.Format = format
		code(c)
	}
}

func codeChange(c *codec.Coder, x *raft.MemberChange) {
	codec.Uint(c, &x.Kind)
	codec.String(c, &x.ID)
	codec.String(c, &x.Address)
	codec.Uint(c, &x.Priority)
	codec.String(c, &x.Replaces)
	codec.UUID(c, &x.Directory)
	codec.Flags(c, &x.Promote, &x.Force)
}

// Code codes the fields.
func (x *Command) Code(c *codec.Coder) {
	codec.Optional(c, &x.Found)
	codec.Optional(c, &x.Join)
	codec.Optional(c, &x.Change)
	codec.Optional(c, &x.Create)
	codec.Optional(c, &x.Drop)
	codec.Optional(c, &x.Register)
	codec.Optional(c, &x.Report)
	codec.String(c, &x.Listed)
	codec.Optional(c, &x.Auth)
	if c.Format >= extendedFormat {
		codec.Optional(c, &x.Announce)
		codec.Optional(c, &x.Assign)
		codec.Optional(c, &x.Recover)
	}
	if c.Format >= restoreFormat {
		codec.Optional(c, &x.Restore)
		codec.Optional(c, &x.Reply)
		codec.Uint(c, &x.Abandon)
	}
	if c.Format >= replaceFormat {
		codec.Optional(c, &x.Swap)
	}
	if c.Format >= uploadFormat {
		codec.Optional(c, &x.Part)
	}
}

// Code codes the fields.
func (p *Part) Code(c *codec.Coder) {
	codec.Uint(c, &p.Upload)
	codec.Uint(c, &p.Number)
	codec.Uint(c, &p.Count)
	codec.String(c, &p.Data)
}

// Code codes the fields.
func (u *Upload) Code(c *codec.Coder) {
	codec.Uint(c, &u.ID)
	codec.Uint(c, &u.Count)
	codec.List(c, &u.Parts, codec.String)
	codec.Uint(c, &u.Time)
}

// Code codes the fields.
func (r *Restore) Code(c *codec.Coder) {
	r.Create.Code(c)
	r.Source.Code(c)
	if c.Format >= uploadFormat {
		codec.Uint(c, &r.Upload)
	}
}

// Code codes the fields.
func (s *Source) Code(c *codec.Coder) {
	codec.Uint(c, &s.Group)
	codec.String(c, &s.Name)
	codec.Uint(c, &s.Timeline)
	codec.Flags(c, &s.Resumes, &s.Whole)
	codec.Uint(c, &s.Last.Index)
	codec.Uint(c, &s.Last.Term)
	codec.Uint(c, &s.Written)
	codec.Uint(c, &s.Time)
	codec.Uint(c, &s.Bytes)
	codec.Uint(c, &s.Share)
	codec.Uint(c, &s.Term)
	codec.Uint(c, &s.Now)
	codec.Uint(c, &s.Format)
	codec.String(c, &s.Command)
	codec.Configuration(c, &s.Members)
	codec.Records(c, &s.Answers)
	if c.Format >= replaceFormat {
		codec.Uint(c, &s.Replaces)
		codec.String(c, &s.Caller)
		codec.List(c, &s.Before, codec.String)
	}
	if c.Format >= uploadFormat {
		codec.List(c, &s.Packed, codec.String)
	}
}

// Code codes the fields.
func (x *Swap) Code(c *codec.Coder) {
	codec.Uint(c, &x.Group)
	codec.Uint(c, &x.Term)
	codec.Uint(c, &x.Now)
	codec.Uint(c, &x.Format)
	codec.String(c, &x.Command)
	codec.List(c, &x.Before, codec.String)
	if c.Format >= uploadFormat {
		codec.Uint(c, &x.Upload)
	}
}

// Code codes the fields.
func (a *Answer) Code(c *codec.Coder) {
	codec.String(c, &a.Node)
	codec.Uint(c, &a.Obstacle)
	codec.String(c, &a.Reason)
}

// Code codes the fields.
func (r *Reply) Code(c *codec.Coder) {
	r.Answer.Code(c)
	codec.List(c, &r.Groups, codec.Uint)
}

// Code codes the fields.
func (r *Recover) Code(c *codec.Coder) {
	codec.Uint(c, &r.Group)
	codec.Uint(c, &r.Since)
	codec.Uint(c, &r.ID)
	codec.String(c, &r.Node)
	codec.Uint(c, &r.Last.Index)
	codec.Uint(c, &r.Last.Term)
	codec.List(c, &r.Unreachable, codec.String)
	codec.Uint(c, &r.Request)
}

// Code codes the fields.
func (a *Announce) Code(c *codec.Coder) {
	codec.String(c, &a.Node)
	codeAnnouncement(c, &a.Announcement)
}

func codeAnnouncement(c *codec.Coder, a *Announcement) {
	codec.Uint(c, &a.Voters)
	codec.String(c, &a.Zone)
	codec.Flags(c, &a.Leaving, &a.Able, &a.Starting)
}

// Code codes the fields.
func (a *Assign) Code(c *codec.Coder) {
	codec.Uint(c, &a.Basis)
	codec.Records(c, &a.Nodes)
	codec.Records(c, &a.Moves)
}

// Code codes the fields.
func (m *Move) Code(c *codec.Coder) {
	codec.Uint(c, &m.Group)
	codec.String(c, &m.From)
	codec.String(c, &m.To)
}

// Code codes the fields.
func (a *Assignment) Code(c *codec.Coder) {
	codec.String(c, &a.ID)
	codec.Uint(c, &a.Role)
	codec.Flags(c, &a.Absent)
}

// Code codes the fields.
func (r *AuthReport) Code(c *codec.Coder) {
	r.Definition.Code(c)
	r.Auth.Code(c)
}

// Code codes the fields.
func (a *Auth) Code(c *codec.Coder) {
	codec.Uint(c, &a.Version)
	codec.Flags(c, &a.Enabled)
}

// Code codes the fields.
func (f *Founding) Code(c *codec.Coder) {
	codec.Configuration(c, &f.Members)
	codec.Flags(c, &f.Empty)
}

// Code codes the fields.
func (j *Join) Code(c *codec.Coder) {
	codec.String(c, &j.ID)
	codec.UUID(c, &j.Directory)
	codec.String(c, &j.Address)
	codec.String(c, &j.Follows)
	codec.String(c, &j.Replace)
	codec.Flags(c, &j.Permitted)
}

// Code codes the fields.
func (x *Change) Code(c *codec.Coder) {
	codec.List(c, &x.Changes, codeChange)
	codec.List(c, &x.Unreachable, codec.String)
}

// Code codes the fields.
func (x *Create) Code(c *codec.Coder) {
	x.Definition.Code(c)
	x.Placement.Code(c)
	codec.List(c, &x.Nodes, codec.String)
	codec.Uint(c, &x.Request)
}

// Code codes the fields.
func (r *Register) Code(c *codec.Coder) {
	r.Definition.Code(c)
	r.Claim.Code(c)
	codec.Optional(c, &r.Placement)
	codec.Flags(c, &r.Started, &r.Inherited, &r.Founder)
	codec.Configuration(c, &r.Members)
}

// Code codes the fields.
func (r *Report) Code(c *codec.Coder) {
	r.Definition.Code(c)
	codec.Uint(c, &r.Version)
	codec.Uint(c, &r.Since)
	codec.Uint(c, &r.At)
	codec.Configuration(c, &r.Members)
	codec.List(c, &r.Passed, codec.String)
	codec.List(c, &r.Omitted, codec.Uint)
	if c.Format >= extendedFormat {
		codec.Uint(c, &r.Term)
	}
}

// Code codes the fields.
func (s *State) Code(c *codec.Coder) {
	codec.Uint(c, &s.Version)
	codec.Records(c, &s.Nodes)
	codec.Records(c, &s.Groups)
	codec.Uint(c, &s.LastID)
	codec.List(c, &s.Dropped, codec.Uint)
	if c.Format >= extendedFormat {
		codec.Uint(c, &s.Target)
		codec.Flags(c, &s.Extended)
	}
	if c.Format >= restoreFormat {
		codec.Flags(c, &s.Restored)
	}
	if c.Format >= replaceFormat {
		codec.Flags(c, &s.Replaced)
	}
	if c.Format >= uploadFormat {
		codec.Flags(c, &s.Uploaded)
		codec.Records(c, &s.Uploads)
	}
}

// Code codes the fields.
func (n *Node) Code(c *codec.Coder) {
	codec.String(c, &n.ID)
	codec.UUID(c, &n.Directory)
	codec.String(c, &n.Address)
	codec.Uint(c, &n.Priority)
	codec.Uint(c, &n.Role)
	codec.String(c, &n.ReplacedBy)
	codec.Flags(c, &n.Enrolled, &n.Unlisted, &n.IfLost, &n.Unreachable)
	if c.Format >= extendedFormat {
		codeAnnouncement(c, &n.Announcement)
		codec.Uint(c, &n.Fixed)
		codec.Flags(c, &n.Announced, &n.Absent, &n.Forgotten)
	}
}

// Code codes the fields.
func (d *Definition) Code(c *codec.Coder) {
	codec.Uint(c, &d.ID)
	codec.String(c, &d.Name)
	codec.Flags(c, &d.Machine)
	codec.Uint(c, &d.SegmentSize)
}

// Code codes the fields.
func (p *Placement) Code(c *codec.Coder) {
	codec.Uint(c, &p.Replicas)
	codec.String(c, &p.Settings)
}

// Code codes the fields.
func (g *Group) Code(c *codec.Coder) {
	g.Definition.Code(c)
	codec.Optional(c, &g.Placement)
	codec.Uint(c, &g.Request)
	codec.Flags(c, &g.Active, &g.Initial, &g.Imported, &g.Dropped, &g.Omitted, &g.Inherited, &g.Vouched)
	codec.Configuration(c, &g.Members)
	codec.Uint(c, &g.At)
	codec.Records(c, &g.Goals)
	codec.Records(c, &g.Claims)
	g.Auth.Code(c)
	if c.Format >= extendedFormat {
		codec.Uint(c, &g.Term)
		codec.Flags(c, &g.Reused)
	}
	if c.Format >= restoreFormat {
		codec.Optional(c, &g.Source)
	}
}

// Code codes the fields.
func (g *Goal) Code(c *codec.Coder) {
	codec.Uint(c, &g.Version)
	codeChange(c, &g.MemberChange)
}

// Code codes the fields.
func (x *Claim) Code(c *codec.Coder) {
	codec.String(c, &x.Node)
	codec.Uint(c, &x.Number)
}

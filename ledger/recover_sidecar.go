package ledger

import (
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// fromSidecar loads a sealed segment below the mark's segment from its sidecar. It returns nil if
// there is no sidecar that fits the log before and after it; the segment then has to be read. It
// reads the configuration, format and trim entries.
func (r *recovery) fromSidecar(number uint64) (*segment, []specialEntry, error) {
	src, err := fs.ReadFile(r.fs, r.names.sidecar(r.group.ledgerEpoch, number))
	if err != nil {
		return nil, nil, nil // rebuilt from the segment, like a damaged sidecar
	}
	s, err := decodeSidecar(src)
	if err != nil || !r.fitsLog(s, number) || !r.matchesNextSegment(s) {
		return nil, nil, nil
	}
	if uint64(r.sizes[number]) < pageSize+uint64(s.tip.End)-number*r.segmentSize() {
		return nil, nil, nil
	}
	f, err := r.fs.Open(r.path(number))
	if err != nil {
		return nil, nil, r.corrupt(number, r.idx.tip, err)
	}
	defer f.Close()
	r.scan.seek(f, number)
	var specials []specialEntry
	for _, i := range s.special {
		p, err := r.readSpecial(s, i)
		if err != nil {
			return nil, nil, nil // reading the whole segment reports the damage and its offset
		}
		specials = append(specials, p)
	}
	return s, specials, nil
}

// fitsLog reports whether a sidecar continues the log that was recovered so far.
func (r *recovery) fitsLog(s *segment, number uint64) bool {
	tip, start := r.idx.tip, raft.Position(number*r.segmentSize())
	end := start + raft.Position(r.segmentSize())
	return s.number == number && s.first.Index == tip.ID.Index+1 && s.first.Term >= tip.ID.Term &&
		s.prev == tip.Checksum && s.firstTime >= tip.Time && s.tip.Time >= s.firstTime &&
		s.points[0].pos == max(tip.End, start) && s.tip.End <= end && s.tip.End > start
}

// matchesNextSegment reports whether the first record of the next segment follows the last one that
// a sidecar names.
func (r *recovery) matchesNextSegment(s *segment) bool {
	f, err := r.fs.Open(r.path(s.number + 1))
	if err != nil {
		return false
	}
	defer f.Close()
	header := scanner{segmentSize: r.segmentSize(), block: headerSize}
	header.seek(f, s.number+1)
	_, _, err = header.next(s.tip, false, true)
	return err == nil
}

// readSpecial reads entry i of a segment and decodes what the index keeps of it.
func (r *recovery) readSpecial(s *segment, i raft.Index) (specialEntry, error) {
	p := s.pointFor(i)
	tip := Tip{ID: raft.EntryID{Index: p.index - 1}, End: p.pos, Checksum: p.prev, Time: minTime}
	for {
		rec, size, err := r.scan.next(tip, tip.ID.Index+1 == i, true)
		if err != nil {
			return specialEntry{}, err
		}
		if rec.ID.Index == i {
			return decodeSpecial(rec.ID, rec.Kind, rec.Body)
		}
		tip = tipAfter(&rec, size)
	}
}

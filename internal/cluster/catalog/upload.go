package catalog

import (
	"errors"
	"slices"
)

// This file brings a restored group's first commands into the catalog if they don't fit into one entry
// (docs/internals/adr/0023). The parts come first, and a Restore or a Swap then takes them all. So no group starts with
// only some of them, and a caller that dies leaves nothing to finish.

const (
	// MaxParts limits the parts of an upload.
	MaxParts = 1024
	// maxUploads limits the uploads that wait to be taken. A further one evicts the oldest.
	maxUploads = 16
	// uploadLife is how long an upload waits for its next part, or to be taken, in milliseconds.
	uploadLife = 10 * 60 * 1000
)

// Part is the part Number of an upload, counted from 0. The parts are sent one after another.
type Part struct {
	Upload        uint64
	Number, Count uint32
	Data          string
}

// Upload has the parts that have arrived so far.
type Upload struct {
	ID    uint64
	Count uint32
	Parts []string
	// Time is that of the last part, in Unix milliseconds.
	Time uint64
}

var errNoUpload = errors.New("the catalog no longer has the group's first commands; try again")

func (s *State) findUpload(id uint64) int {
	return slices.IndexFunc(s.Uploads, func(u Upload) bool { return u.ID == id })
}

func (s *State) addPart(p *Part, now uint64) error {
	s.markUploaded()
	if p.Number == 0 && s.findUpload(p.Upload) < 0 {
		kept := s.Uploads[max(0, len(s.Uploads)-maxUploads+1):]
		s.Uploads = append(kept, Upload{ID: p.Upload, Count: p.Count})
	}
	i := s.findUpload(p.Upload)
	if i < 0 || int(p.Number) > len(s.Uploads[i].Parts) || p.Number >= MaxParts {
		return errNoUpload
	}
	if u := &s.Uploads[i]; int(p.Number) == len(u.Parts) { // Otherwise the command is repeated.
		u.Parts = append(slices.Clip(u.Parts), p.Data)
		u.Time = now
	}
	return nil
}

// markUploaded notes that every replica has had to read an entry in format 5.
func (s *State) markUploaded() {
	s.markRestored()
	s.Replaced = true
	s.Uploaded = true
}

// takeUpload removes an upload, and returns its parts. An ID of 0 means none.
func (s *State) takeUpload(id uint64) ([]string, error) {
	if id == 0 {
		return nil, nil
	}
	i := s.findUpload(id)
	// A repeated first part can begin an expired upload again.
	if i < 0 || len(s.Uploads[i].Parts) != int(s.Uploads[i].Count) {
		return nil, errNoUpload
	}
	parts := s.Uploads[i].Parts
	s.Uploads = slices.Delete(s.Uploads, i, i+1)
	return parts, nil
}

// expireUploads removes the uploads whose callers have given up.
func (s *State) expireUploads(now uint64) {
	s.Uploads = slices.DeleteFunc(s.Uploads, func(u Upload) bool { return now > u.Time+uploadLife })
}

// Try returns the error with which a command would be refused. It changes nothing.
func (s *State) Try(c Command) error { return s.clone().apply(&c, 0) }

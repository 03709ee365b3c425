package tablecatalog

import (
	"bytes"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Progress is the position of a build or a migration.
type Progress struct {
	// Next is the lowest encoded row key that has not been scanned.
	Next []byte `msgpack:"next"`
	Rows int    `msgpack:"rows"`
	// Done is set when a migration has completed.
	Done bool `msgpack:"done,omitempty"`
	// First is set in a build if all earlier builds of its index were abandoned.
	First bool `msgpack:"first,omitempty"`
	// Failure says why a build has stopped at a row.
	Failure string `msgpack:"failure,omitempty"`
	// Checked is like Next, for the rehearsal of a conversion.
	Checked []byte `msgpack:"checked,omitempty"`
	// Begun is set once other programs have been told of a migration. Added has the fields that came with it.
	Begun bool     `msgpack:"begun,omitempty"`
	Added []string `msgpack:"added,omitempty"`
	// Place is a migration's position among the declarations, from 1. Releases up to 0.12 leave it 0.
	Place int `msgpack:"place,omitempty"`
	// Earlier identifies the other builds, and versions of the row's type, that the table had had by then.
	Earlier []string `msgpack:"earlier,omitempty"`
	// Began is the revision after the one at which a migration was announced.
	Began model.Revision `msgpack:"began,omitempty"`
	// BeganAt is the time of that in Unix microseconds, or 0 if the table was created with the migration.
	BeganAt int64 `msgpack:"began_at,omitempty"`
	// Finished is the revision after the one that a migration's last batch has read.
	Finished model.Revision `msgpack:"finished,omitempty"`
}

var progressCodec = rowcodec.Msgpack(reflect.TypeFor[Progress]())

// ParseProgress decodes a stored position.
func ParseProgress(data []byte) (p Progress, _ error) {
	_, err := progressCodec.Unmarshal(data, &p)
	return p, err
}

// Marshal encodes p.
func (p Progress) Marshal() ([]byte, error) { return progressCodec.Marshal(&p) }

// Pass moves p past a row.
func (p *Progress) Pass(rowKey []byte) {
	p.Next = append(bytes.Clone(rowKey), 0)
	p.Rows++
}

// Finish ends a migration whose last batch has read a revision.
func (p *Progress) Finish(read model.Revision) {
	p.Done = true
	p.Finished = read + 1
}

// HasPassed reports whether the pass has reached a row.
func (p Progress) HasPassed(rowKey []byte) bool { return position{p.Next, p.Done}.hasPassed(rowKey) }

// IsRecorded reports whether a row may have had the migration. The rehearsal of a conversion changes none.
func (p Progress) IsRecorded() bool { return p.Begun || p.Done || p.Rows > 0 }

package archive

import (
	"context"
	"errors"
	"fmt"
)

// maxFaults bounds the damaged files that Verify reports.
const maxFaults = 1000

// Verification is the result of Verify.
type Verification struct {
	// Catalog describes the archive's backups. It is nil if there are none, or if the manifest (the
	// file that lists them) can't be read.
	Catalog *Catalog `json:"catalog"`
	// Files is the number of snapshot and log files that were read, and Bytes is their total size.
	Files int   `json:"files"`
	Bytes int64 `json:"bytes"`
	// Undecrypted is the number of encrypted files that were not decrypted because Options.Decrypt is
	// not set. Only the checksums of these files were verified.
	Undecrypted int `json:"undecrypted"`
}

// Verify reads every file that belongs to a backup in the archive. It checks the files' checksums.
// It also checks that the log after each snapshot has no gaps. The returned error joins one
// *DamageError for each damaged file, up to a limit of 1,000 (see errors.Join). Files that Prune
// removes during the call may be reported as missing.
func (a *Archive) Verify(ctx context.Context) (Verification, error) {
	l, err := a.load(ctx)
	if err != nil {
		return Verification{}, err
	}
	if len(l.Series) == 0 {
		return Verification{}, errors.Join(l.damage, ErrEmpty)
	}
	v := &verifier{Archive: a, Verification: Verification{Catalog: a.catalogOf(l.manifest)}}
	v.meter = a.newMeter(v.Catalog.Bytes)
	v.note(l.damage)
	for _, s := range l.Series {
		for _, g := range s.Groups {
			v.meter.Group = g.Name
			for _, c := range g.Chains {
				if !v.checkChain(ctx, g, c) {
					return v.Verification, errors.Join(v.faults...)
				}
			}
		}
	}
	return v.Verification, errors.Join(v.faults...)
}

type verifier struct {
	*Archive
	Verification
	meter  *meter
	faults []error
}

// note records the outcome of a check, and reports whether to continue.
func (v *verifier) note(err error) bool {
	if errors.Is(err, ErrEncrypted) {
		v.Undecrypted++
	} else if err != nil {
		v.faults = append(v.faults, err)
		return isDamage(err) && len(v.faults) < maxFaults
	}
	return true
}

func (v *verifier) count(c content) {
	v.Files, v.Bytes = v.Files+1, v.Bytes+c.File.Size
	v.meter.add(c.File.Size)
}

func (v *verifier) checkChain(ctx context.Context, g *groupHistory, c *chain) bool {
	var bases []namedTip
	for _, point := range c.Checkpoints {
		r, err := v.newReader(ctx, location{g, c, point})
		if !v.note(err) || (err == nil && !v.checkSnapshot(ctx, r.chunks)) {
			return false
		}
		if err == nil {
			name := point.File.Name
			bases = append(bases, namedTip{baseOf(r.LogBase).tip, name}, namedTip{baseOf(r.Base).tip, name})
		}
	}
	return v.checkLog(ctx, g, c, bases)
}

// namedTip is an entry that a snapshot's index file names.
type namedTip struct {
	tip
	file string
}

func (v *verifier) checkSnapshot(ctx context.Context, files []file) bool {
	for c := range v.readAhead(ctx, asParts(files)) {
		for len(c.data) > 0 && c.err == nil {
			_, c.err = c.cutChunk()
		}
		v.count(c)
		if !v.note(c.err) {
			return false
		}
	}
	return true
}

func (v *verifier) checkLog(ctx context.Context, g *groupHistory, ch *chain, bases []namedTip) bool {
	end := ch.End
	if len(ch.Log) > 0 {
		end = ch.Log[0].After
	}
	for c := range v.readAhead(ctx, v.walk(ctx, ch.Log, 0)) {
		records, err := c.records(g.SegmentSize)
		if c.After != end {
			err = &DamageError{c.File.Name, fmt.Errorf("it begins after entry %v instead of %v", c.After.id(), end.id())}
		}
		for _, b := range bases {
			if err == nil && c.After.Index < b.Index && b.Index <= c.End.Index &&
				tipOf(&records[b.Index-c.After.Index-1]) != b.tip {
				err = &DamageError{b.file, fmt.Errorf("its entry %v is not the one in %s", b.id(), c.File.Name)}
			}
		}
		v.count(c)
		if !v.note(err) {
			return false
		}
		end = c.End
	}
	return true
}

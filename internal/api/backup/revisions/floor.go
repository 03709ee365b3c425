package revisions

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// MaxFloor is the highest floor. It leaves 10^14 revisions below 2^53, up to which numbers are
// exact in JSON and in floating point.
const MaxFloor model.Revision = 8_900_000_000_000_000

// maxSkew is how far the clock may be behind that of the machine that wrote the data.
const maxSkew = time.Minute

// earliest is before every clock that has been set.
var earliest = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

// Floor returns the revision at which a restored store continues. known is the highest revision in
// the restored data and written is when that was written; each is zero if unknown. minimum is the
// operator's lower bound, or 0.
//
// The floor is the time in microseconds since 1970. A store makes fewer than a million revisions a
// second, so the floor is above every revision of the lost cluster, and of earlier restores of the
// same backup. If known is ahead of the clock, the floor is known plus the age of the data.
//
// Floor returns a *model.InvalidError if the result exceeds MaxFloor, or if the clock is earlier
// than the data. A minimum overrides the latter, because the data's time may be the wrong one.
func Floor(now, written time.Time, known, minimum model.Revision) (model.Revision, error) {
	if minimum == 0 && (now.Before(earliest) || now.Before(written.Add(-maxSkew))) {
		if written.Before(earliest) {
			written = earliest
		}
		return 0, &model.InvalidError{Field: "clock", Problem: fmt.Sprintf(
			"expected a time after %s, found %s: revisions could go back; "+
				"set this machine's clock, or give a minimum revision above all that clients have seen",
			written.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))}
	}
	above := min(known, MaxFloor) + 1
	if written.After(earliest) && now.After(written) {
		above += model.Revision(now.Sub(written).Microseconds())
	}
	floor := max(model.Revision(max(now.UnixMicro(), 0)), above, minimum)
	if err := ValidateFloor(floor); err != nil {
		return 0, err
	}
	return floor, nil
}

// ValidateFloor returns a *model.InvalidError unless floor is between 1 and MaxFloor.
func ValidateFloor(floor model.Revision) error {
	if floor == 0 || floor > MaxFloor {
		return &model.InvalidError{Field: "revision", Problem: fmt.Sprintf(
			"expected a revision of 1 to %d to continue from, found %d", MaxFloor, floor)}
	}
	return nil
}

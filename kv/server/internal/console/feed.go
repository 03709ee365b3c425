package console

import (
	"html/template"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
)

// feedRows is the number of rows on a page of changes, messages or log entries.
const feedRows = 50

// feed is the newest rows of a window of revisions, offsets or indexes, newest first.
//
// The parameter "before" ends the window, for older pages. Without it the page is live, and its
// script polls with "from" for the rows to put on top. Its links have "group-id", because a
// position means nothing in a later group of the same name.
type feed struct {
	Rows []feedRow
	// The stored positions are [First, End).
	First, End uint64
	// Poll is the address of newer rows and Older that of older ones. Either may be empty.
	Poll, Older string
	// Continues reports that the rows go on top of those that the viewer has. With Gap, some are left
	// out between them.
	Continues, Gap bool
	// Lost are the positions that the viewer was to get next, and that are no longer stored. It may be nil.
	Lost *lostRows
	// Replaced reports that the viewer's rows are of a group that has been dropped.
	Replaced bool

	// from and before bound the window: [from, before).
	from, before uint64
	// next is the position after the viewer's rows, if Continues is set.
	next    uint64
	groupID uint64
}

// lostRows are the positions from First up to and including Last.
type lostRows struct{ First, Last uint64 }

type feedRow struct {
	// Position is a revision, an offset or an index.
	Position uint64
	Time     time.Time
	// Kind is the type of a change or a log entry.
	Kind    string
	Key     []byte
	Preview template.HTML
	Size    int
	Link    string
	// Failure is the error of a message that is a dead letter.
	Failure template.HTML
}

func (v *visit) newFeed() feed {
	return feed{from: v.number("from"), before: v.number("before"), groupID: v.number("group-id")}
}

// open clamps the window to the stored positions. If those have restarted, so does the viewer's page.
func (f *feed) open(v *visit, g service.Group, first, end uint64) {
	id := uint64(g.Replica.ID())
	f.Replaced = f.groupID != 0 && f.groupID != id
	if f.Replaced {
		f.from, f.before = 0, 0
	}
	f.groupID = id
	f.First, f.End, v.Live = first, end, f.before == 0
	f.Continues = f.from > 0 && f.from <= end
	if !f.Continues {
		f.from = 0
	}
	f.next = f.from
	f.from = max(f.from, first)
	if v.Live {
		f.before = end
	}
	f.before = min(f.before, end)
}

// close sets the links. The rows that were not read are those below rest. params name the feed.
func (f *feed) close(v *visit, rest uint64, skip int, params ...any) {
	f.Gap = f.Continues && rest > max(f.from, f.First)
	if kept := min(rest, f.First); f.Continues && f.next < kept {
		f.Lost = &lostRows{f.next, kept - 1}
	}
	params = append(params, "group-id", f.groupID)
	if rest > f.First {
		f.Older = v.Link(v.name, append([]any{"before", rest, "skip", skip}, params...)...)
	}
	if v.Live {
		f.Poll = v.Link(v.name, append([]any{"from", f.End}, params...)...)
	}
}

// readEach fills a feed that has one row at each position, and returns where it stopped.
func (f *feed) readEach(read func(position uint64) (feedRow, error)) (rest uint64, _ error) {
	rest = f.before
	for size := 0; rest > f.from && len(f.Rows) < feedRows && size < readBytes; rest-- {
		row, err := read(rest - 1)
		if removed(err) { // meanwhile
			f.First = rest
			break
		} else if err != nil {
			return 0, err
		}
		f.Rows, size = append(f.Rows, row), size+row.Size
	}
	return rest, nil
}

// Last returns the last stored position. REQUIRES: there is one.
func (f *feed) Last() uint64 { return f.End - 1 }

// removed reports whether an error means that old data is no longer stored.
func removed(err error) bool {
	code := errcode.Of(err)
	return code == rpc.CodeCompacted || code == rpc.CodeRevisionCompacted || code == rpc.CodeOffsetRemoved
}

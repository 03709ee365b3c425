package console

import (
	"html/template"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
)

// feedRows is the number of rows on a page of changes, messages or log entries.
const feedRows = 50

// feed is the newest rows of a window of revisions, offsets or indexes, newest first.
//
// The parameter "before" ends the window, for older pages. Without it the page is live, and its
// script polls with "from" for the rows to put on top.
type feed struct {
	Rows []feedRow
	// The stored positions are [First, End).
	First, End uint64
	// Poll is the address of newer rows and Older that of older ones. Either may be empty.
	Poll, Older string
	// Continues reports that the rows go on top of those that the viewer has. With Gap, some are left
	// out between them.
	Continues, Gap bool

	// from and before bound the window: [from, before).
	from, before uint64
}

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
}

func (v *visit) newFeed() feed { return feed{from: v.number("from"), before: v.number("before")} }

// open clamps the window to the stored positions. If those have restarted, so does the viewer's page.
func (f *feed) open(v *visit, first, end uint64) {
	f.First, f.End, v.Live = first, end, f.before == 0
	if f.Continues = f.from > 0 && f.from <= end; !f.Continues {
		f.from = 0
	}
	f.from = max(f.from, first)
	if v.Live {
		f.before = end
	}
	f.before = min(f.before, end)
}

// close sets the links. The rows that were not read are those below rest. params name the feed.
func (f *feed) close(v *visit, rest uint64, skip int, params ...any) {
	f.Gap = f.Continues && rest > f.from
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

package undo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// target is the delete that Options.Delete names. It fills a trace's notes with a past state to compare with: each key
// as it was when the delete removed it. That is no single revision, because others write between the steps.
type target struct {
	deleteID
	// steps joins the steps that were seen, and prefixes select their keys. origin is where the first one was.
	steps    *burst
	prefixes [][]byte
	origin   Origin
	// began is the time of the snapshot from which the first step was replayed.
	began time.Time
	// sawFirst and sawLast are set once those revisions have turned out to belong to the delete.
	sawFirst, sawLast bool
	// tagged is set for a table's bulk delete. lacksSteps is set if a step may have been missed.
	tagged, lacksSteps bool
	// stages has the earlier states of the tables whose catalog or migrations changed between two steps.
	stages map[string][]stage
	// mixed has the tables that the delete has reached. It is true for those that others wrote before its end.
	mixed map[string]bool
}

// stage is the state of a table in which the steps before the revision until found their rows.
type stage struct {
	until   model.Revision
	catalog tablecatalog.Catalog
	passes  tablecatalog.Passes
}

func (g *target) covers(key []byte) bool { return covers(g.prefixes, key) }

// removed reports whether a removal is a part of the delete.
func (g *target) removed(r removal) bool { return r.head == g.first && r.revision <= g.last }

// collect processes one revision; see trace.note.
func (g *target) collect(t *trace, d *deletion, events []model.Event, own [][]byte, step *burst) error {
	if d.revision > g.last {
		return nil
	}
	if t.gap || (g.tagged && d.at.IsZero()) { // Only a log entry has the tag.
		g.lacksSteps = true
	}
	isStep := step != nil && step.head == g.first
	if isStep {
		if err := g.addStep(t, d, own, step); err != nil {
			return err
		}
	}
	for _, e := range events {
		table, section := tablecatalog.SectionOf(e.Item.Key)
		if _, reached := g.mixed[table]; !reached || (isStep && e.Deleted) {
			continue
		}
		g.mixed[table] = true
		if e.Deleted {
			continue
		}
		if _, isMigration := tablecatalog.Classify(e.Item.Key); isMigration || section == "catalog" {
			if err := g.endStage(t.notes, table, d.revision); err != nil {
				return err
			}
		}
		if err := t.notes.putItem(e.Item); err != nil { // A later step may take a row, and leave its other keys.
			return err
		}
	}
	return nil
}

// endStage saves a table's state before a revision changes it, because the rows that are gone miss that change.
func (g *target) endStage(n notes, table string, revision model.Revision) (err error) {
	if stages := g.stages[table]; len(stages) > 0 && stages[len(stages)-1].until > g.steps.LastRevision {
		return nil
	}
	ctx := context.Background() // The notes stop with their own context.
	s := stage{until: revision}
	if s.catalog, _, err = readCatalog(ctx, n, table, model.Latest); err != nil {
		return err
	}
	s.passes, err = tablecatalog.ReadPasses(ctx, n, table, model.Latest)
	g.stages[table] = append(g.stages[table], s)
	return err
}

func (g *target) addStep(t *trace, d *deletion, keys [][]byte, step *burst) error {
	if g.steps == nil {
		g.steps = &burst{LargeDelete: step.LargeDelete}
		g.origin = t.origin
		g.began = d.search.until
		g.tagged = d.bulk != 0
	}
	g.steps.LastRevision = d.revision
	g.steps.Prefix = commonPrefix(g.steps.Prefix, step.Prefix)
	for _, key := range keys {
		part := d.partOf(key)
		g.steps.parts.add(part)
		if _, reached := g.mixed[part.Table]; part.Table != "" && !reached {
			g.mixed[part.Table] = false
			// Its rows return with keys that the delete may have left, and the catalog says what those mean.
			if err := copyPast(t.notes, d, part.Prefix, model.PrefixEnd(part.Prefix)); err != nil {
				return err
			}
		}
		if err := copyPast(t.notes, d, key, keyAfter(key)); err != nil {
			return err
		}
	}
	g.prefixes = g.prefixes[:0]
	for _, part := range g.steps.parts {
		g.prefixes = append(g.prefixes, part.Prefix)
	}
	if len(g.prefixes) > maxPrefixes {
		g.prefixes = [][]byte{g.steps.Prefix}
	}
	g.sawFirst = g.sawFirst || d.revision == g.first
	g.sawLast = g.sawLast || d.revision == g.last
	return nil
}

// copyPast copies the keys in [from, to) as they were before a deletion.
func copyPast(into notes, d *deletion, from, to []byte) error {
	opts := model.RangeOptions{From: from, To: to, Revision: d.revision - 1, MaxBytes: pageBytes}
	for {
		page, err := d.search.read(opts)
		if errors.Is(err, model.ErrCompacted) {
			return fmt.Errorf("%w: the values before revision %d were compacted", ErrUnavailable, d.revision)
		} else if err != nil {
			return err
		}
		for _, item := range page.Items {
			if err := into.putItem(item); err != nil {
				return err
			}
		}
		if !page.More || len(page.Items) == 0 {
			return nil
		}
		opts.From = keyAfter(page.Items[len(page.Items)-1].Key)
	}
}

// fillFromDelete is fill for Options.Delete.
func (p *plan) fillFromDelete(ctx context.Context) error {
	id, err := parseDeleteID(p.opts.Delete)
	if err != nil {
		return err
	}
	if id.store != 0 && !p.opts.FormerStore {
		return fmt.Errorf("%w: the store of that delete has since been dropped, replaced or recovered", ErrFormerStore)
	}
	if p.foreign, err = p.foreignStoreOf(ctx, id); err != nil {
		return err
	}
	g := &target{deleteID: id, mixed: map[string]bool{}, stages: map[string][]stage{}}
	if p.trace, err = newTrace(ctx, p.cluster, p.opts, id.first-1); err != nil {
		return err
	}
	p.trace.target = g
	p.trace.foreign = p.foreign
	if err := p.trace.run(ctx); err != nil {
		return err
	}
	if err := g.check(p.trace); err != nil {
		return err
	}
	if !p.opts.selects() {
		p.opts.Prefixes = g.prefixes
	}
	p.result = Result{Origin: g.origin, Keys: map[Action]uint64{}}
	return p.compare(ctx, p.trace.notes, id.first-1)
}

// check fails unless the whole delete was found.
func (g *target) check(t *trace) error {
	hint := "list the deletes again"
	if t.opts.Archive == nil {
		hint = "an archive may have it"
	}
	switch {
	case g.sawFirst && g.sawLast && g.lacksSteps:
		return fmt.Errorf("%w: some steps between the revisions %d and %d may be in no log or archive; "+
			"undo to revision %d instead", ErrUnavailable, g.first, g.last, g.first-1)
	case g.sawFirst && g.sawLast:
		return nil
	case g.sawFirst:
		return fmt.Errorf("%w: nothing shows that the revisions %d and %d are steps of one delete; %s",
			ErrUnavailable, g.first, g.last, hint)
	case t.gap:
		return fmt.Errorf("%w: revision %d is no longer in the store's history or log; %s", ErrUnavailable, g.first, hint)
	default:
		return fmt.Errorf("%w: found no delete at revision %d of the store %q", ErrUnavailable, g.first, t.cluster.name())
	}
}

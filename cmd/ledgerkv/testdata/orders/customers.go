package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// This file is the service of TestProgramsShareATable. It uses only the API of the last release.

type (
	customerV1 struct {
		Email, City string
		Orders      int
	}
	customerV2 struct {
		Email, City    string
		Orders, Credit int
	}
	customerV3 struct {
		Email, City    string
		Orders, Points int
	}
)

func init() {
	const usage = "answer requests on standard input with this `version` of the table customers"
	flag.Func("customers", usage, func(version string) error {
		switch version {
		case "1":
			run = declareV1().serve
		case "2":
			run = declareV2().serve
		case "3":
			run = declareV3().serve
		default:
			return errors.New("expected 1, 2 or 3")
		}
		return nil
	})
}

// customers is one version of the table.
type customers[V any] struct {
	rows    *table.Table[string, V]
	indexes map[string]*table.Secondary[string, string, V]
	order   func(*V)
}

func declareV1() customers[customerV1] {
	rows := table.New[string, customerV1]("customers")
	return customers[customerV1]{
		rows: rows,
		indexes: map[string]*table.Secondary[string, string, customerV1]{
			"email": table.UniqueIndex(rows, "email", func(c customerV1) string { return c.Email }),
			"city":  table.Index(rows, "city", func(c customerV1) string { return c.City }),
		},
		order: func(c *customerV1) { c.Orders++ },
	}
}

// declareV2 changes an index, and adds a field with its index and its migration.
func declareV2() customers[customerV2] {
	rows := table.New[string, customerV2]("customers")
	rows.Migrate("grant-credit", func(_ string, c *customerV2) error {
		c.Credit += 100 // A second run would show.
		return nil
	})
	lowerCity := func(c customerV2) string { return strings.ToLower(c.City) }
	return customers[customerV2]{
		rows: rows,
		indexes: map[string]*table.Secondary[string, string, customerV2]{
			"email":  table.UniqueIndex(rows, "email", func(c customerV2) string { return c.Email }),
			"city":   table.Index(rows, "city", lowerCity).Version(2),
			"credit": table.Index(rows, "credit", func(c customerV2) string { return fmt.Sprint(c.Credit) }),
		},
		order: func(c *customerV2) { c.Orders++ },
	}
}

// stallAt is the key at which the migration of version 3 prints "stalled", and never returns.
var stallAt = flag.String("stall", "", "stall the migration of version 3 at this `key`")

// declareV3 is another successor of version 1. It derives a field from one that version 1 changes.
func declareV3() customers[customerV3] {
	rows := table.New[string, customerV3]("customers")
	rows.Migrate("award-points", func(key string, c *customerV3) error {
		if key == *stallAt {
			fmt.Println("stalled")
			select {}
		}
		c.Points += 10 * c.Orders // A second run would show.
		return nil
	})
	return customers[customerV3]{
		rows: rows,
		indexes: map[string]*table.Secondary[string, string, customerV3]{
			"email":  table.UniqueIndex(rows, "email", func(c customerV3) string { return c.Email }),
			"city":   table.Index(rows, "city", func(c customerV3) string { return c.City }),
			"points": table.Index(rows, "points", func(c customerV3) string { return fmt.Sprint(c.Points) }),
		},
		order: func(c *customerV3) {
			c.Orders++
			c.Points += 10
		},
	}
}

// serve answers each line of standard input with one line. A request is a verb, a name and an argument.
func (s customers[V]) serve(ctx context.Context, c *client.Client) {
	requests := bufio.NewScanner(os.Stdin)
	for requests.Scan() {
		verb, rest, _ := strings.Cut(requests.Text(), " ")
		name, argument, _ := strings.Cut(rest, " ")
		answer, err := s.answer(ctx, c, verb, name, argument)
		if err != nil {
			answer = fmt.Sprintf("error: %q", err)
		}
		fmt.Println(answer)
	}
	check(requests.Err())
}

func (s customers[V]) answer(ctx context.Context, c *client.Client, verb, name, argument string) (string, error) {
	switch verb {
	case "get":
		row, err := s.rows.On(c).Get(ctx, name)
		return fmt.Sprint(row), err
	case "where":
		var keys []string
		for row, err := range s.indexes[name].Where(argument).Rows(ctx, c) {
			if err != nil {
				return "", err
			}
			keys = append(keys, row.Key)
		}
		return fmt.Sprint(keys), nil
	case "count":
		count, err := s.indexes[name].Where(argument).Count(ctx, c)
		return fmt.Sprint(count), err
	case "load":
		count, err := strconv.Atoi(name)
		check(err)
		_, err = s.rows.On(c).Load(ctx, maps.All(s.numbered(count)), table.BulkOptions{})
		return "ok", err
	case "prepare":
		return "ok", table.Prepare(ctx, c, s.rows)
	case "verify":
		var err error
		for _, index := range s.indexes {
			err = errors.Join(err, index.Verify(ctx, c))
		}
		return "ok", err
	}
	return "ok", client.Update(ctx, c, func(tx *client.Tx) error { return s.write(tx, verb, name, argument) })
}

// numbered returns the rows k000, k001 and so on, each with one order.
func (s customers[V]) numbered(count int) map[string]V {
	rows := map[string]V{}
	for i := range count {
		var row V
		check(json.Unmarshal(fmt.Appendf(nil, `{"Email": "%d@x", "Orders": 1}`, i), &row))
		rows[fmt.Sprintf("k%03d", i)] = row
	}
	return rows
}

// write changes a row. The argument is a TTL for expire, and otherwise has the fields to set, as JSON.
func (s customers[V]) write(tx *client.Tx, verb, key, argument string) error {
	var row V
	switch verb {
	case "delete":
		s.rows.Delete(tx, key)
		return nil
	case "create":
		check(json.Unmarshal([]byte(argument), &row))
		return s.rows.Create(tx, key, row)
	case "put":
		check(json.Unmarshal([]byte(argument), &row))
		s.rows.Put(tx, key, row)
		return nil
	}
	row, err := s.rows.Get(tx, key)
	if err != nil {
		return err
	}
	opts := table.PutOptions{KeepTTL: true}
	switch verb {
	case "update":
		check(json.Unmarshal([]byte(argument), &row))
	case "order":
		s.order(&row)
	case "expire":
		ttl, err := time.ParseDuration(argument)
		check(err)
		opts = table.PutOptions{TTL: ttl}
	default:
		return fmt.Errorf("unknown request %q", verb)
	}
	s.rows.PutWith(tx, key, row, opts)
	return nil
}

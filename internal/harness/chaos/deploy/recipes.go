package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"text/tabwriter"
	"time"
)

const (
	// recipeDir has the guide's recipes, in which recipeImage stands for the image.
	recipeDir   = "examples/guide/deploy/"
	recipeImage = "REGISTRY/orders:VERSION"
	// settleLimit is how long a platform may take for a step, such as a rollout of three replicas.
	settleLimit = 5 * time.Minute
	// settleInterval is the time between two questions to the platform.
	settleInterval = 500 * time.Millisecond
)

// recipe is a deployment on a real platform.
type recipe struct {
	name string
	// steps begin with the first start.
	steps   []recipeStep
	traffic *traffic
	// check runs after each step, and returns the addresses at which the orders are read.
	check func(context.Context) ([]string, error)
}

// recipeStep is what an operator does to a deployment.
type recipeStep struct {
	name string
	// outage is set if requests may fail.
	outage bool
	// run returns when all replicas are ready again.
	run func(context.Context) error
}

// runRecipes runs the selected recipes, and continues with the others after one has failed.
func runRecipes(args []string) error {
	flags := flag.NewFlagSet("deploy recipes", flag.ExitOnError)
	on := flags.String("on", "", "the platform: kubernetes or compose")
	only := flags.String("only", "", "the recipes to run, with commas (default: all)")
	names := flags.String("steps", "", "the steps to run after the first start, with commas (default: all)")
	label := flags.String("label", "", "a name for this run in the output")
	_ = flags.Parse(args) // It exits after an error.
	// Anywhere else, the commands would reach the user's own cluster or containers.
	if os.Getenv("SANDBOX") == "" {
		return errors.New("expected to run under .ci/sandbox; use .ci/check kubernetes, or .ci/check containers")
	}
	var all []recipe
	switch *on {
	case "kubernetes":
		all = kubernetesRecipes()
	case "compose":
		all = composeRecipes()
	default:
		return fmt.Errorf("-on: expected kubernetes or compose, found %q", *on)
	}
	recipes, err := selectRecipes(all, *only, *names)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	results := make([][]result, len(recipes))
	errs := make([]error, len(recipes))
	var runs sync.WaitGroup
	for i := range recipes {
		r := &recipes[i]
		r.name = strings.TrimSpace(*label + " " + r.name)
		runs.Go(func() { results[i], errs[i] = r.run(ctx) })
		if *on == "compose" {
			runs.Wait() // These steps wait little, and the servers' large values would take all processors.
		}
	}
	runs.Wait()
	return errors.Join(append(errs, writeRecipes(recipes, results))...)
}

// selectRecipes returns the named recipes with their first step and the named ones. An empty list selects all.
func selectRecipes(all []recipe, recipes, steps string) (selected []recipe, err error) {
	split := func(list string) []string { return strings.FieldsFunc(list, func(r rune) bool { return r == ',' }) }
	omits := func(list, name string) bool { return list != "" && !slices.Contains(split(list), name) }
	var knownRecipes, knownSteps []string
	for _, r := range all {
		knownRecipes = append(knownRecipes, r.name)
		if omits(recipes, r.name) {
			continue
		}
		for _, s := range r.steps {
			if !slices.Contains(knownSteps, s.name) {
				knownSteps = append(knownSteps, s.name)
			}
		}
		rest := slices.DeleteFunc(slices.Clone(r.steps[1:]), func(s recipeStep) bool { return omits(steps, s.name) })
		r.steps = slices.Concat(r.steps[:1], rest)
		selected = append(selected, r)
	}
	for _, name := range split(recipes) {
		if !slices.Contains(knownRecipes, name) {
			return nil, fmt.Errorf("expected some of the recipes %s, found %q", strings.Join(knownRecipes, ","), name)
		}
	}
	for _, name := range split(steps) {
		if !slices.Contains(knownSteps, name) {
			return nil, fmt.Errorf("expected some of the steps %s, found %q", strings.Join(knownSteps, ","), name)
		}
	}
	return selected, nil
}

// run returns the results up to the first step that fails.
func (r *recipe) run(ctx context.Context) (results []result, err error) {
	for i, next := range r.steps {
		seen, err := r.traffic.during(ctx, next)
		results = append(results, seen)
		if err == nil {
			err = r.verify(ctx, i == len(r.steps)-1)
		}
		if err != nil {
			log.Printf("%s: %s: FAILED after %s: %v", r.name, next.name, seconds(seen.Duration), err)
			return results, fmt.Errorf("%s: step %d, %s: %w", r.name, i+1, next.name, err)
		}
		log.Printf("%s: %s: passed in %s, longest pause %s",
			r.name, next.name, seconds(seen.Duration), seconds(seen.Pause))
	}
	return results, nil
}

// verify reads the last step's orders from each replica. At the end, it also reads all orders from one.
func (r *recipe) verify(ctx context.Context, end bool) error {
	addresses, err := r.check(ctx)
	if err != nil {
		return err
	}
	for _, address := range addresses {
		if err := r.traffic.verify(ctx, address, r.traffic.recent()); err != nil {
			return err
		}
	}
	if !end {
		return nil
	}
	return r.traffic.verify(ctx, addresses[0], r.traffic.acknowledged)
}

// writeRecipes prints the results in one piece, because other runs may share the output.
func writeRecipes(recipes []recipe, results [][]result) error {
	var text bytes.Buffer
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "RECIPE\tSTEP\tTIME\tLONGEST PAUSE\tSLOWEST REQUEST\tACKNOWLEDGED\tFAILED")
	for i, r := range recipes {
		for _, s := range results[i] {
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%d\t%d\n", r.name, s.Step,
				seconds(s.Duration), seconds(s.Pause), seconds(s.SlowestRequest), s.Acknowledged, s.Failed)
		}
	}
	_ = table.Flush() // A buffer never fails.
	_, err := text.WriteTo(os.Stdout)
	return err
}

// readRecipe returns a file of the guide, for the image with the tag.
func readRecipe(name, tag string) (string, error) {
	text, err := os.ReadFile(recipeDir + name)
	return strings.ReplaceAll(string(text), recipeImage, "localhost/orders:"+tag), err
}

// command runs a program with the input, and returns its standard output.
func command(ctx context.Context, input string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	var output, messages strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = &output
	cmd.Stderr = &messages
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", strings.Join(args, " "), err, &output, &messages)
	}
	return output.String(), nil
}

// awaitReplicas waits until ready succeeds.
func awaitReplicas(ctx context.Context, ready func(context.Context) error) error {
	return awaitEvery(ctx, settleInterval, settleLimit, "the replicas are not ready", ready)
}

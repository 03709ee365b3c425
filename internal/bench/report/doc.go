// Package report stores a run's results and renders them: as JSON with all raw data, as text
// tables, and as a self-contained HTML page with plots.
//
// A Report has one Result for each system, workload, shape and load point, with the Measures of its
// runs. The figures shown are medians of the runs, next to the minimum and the maximum.
package report

// Package diagnosis finds a cluster's problems, each with a stable code, its cause and the next step.
//
// [View.Problems] is what one member concludes from its own knowledge. The member logs that list, returns it to the
// program that embeds it, and includes it in its status. [Merge] joins the members' lists for the status command,
// the client and the console. Both are pure functions.
package diagnosis

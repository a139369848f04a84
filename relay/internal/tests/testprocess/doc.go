// Package testprocess helps tests that start other programs.
package testprocess

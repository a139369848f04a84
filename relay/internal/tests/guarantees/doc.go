// Package guarantees checks GUARANTEES.md: each promise of the manual names its tests, and the default tier runs one of them.
package guarantees

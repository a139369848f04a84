//go:build !postrider_slim

package run

import "github.com/KimMachineGun/automemlimit/memlimit"

// containerLimit returns the container's memory limit in bytes.
func (Options) containerLimit() (uint64, error) { return memlimit.FromCgroup() }

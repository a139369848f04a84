//go:build postrider_slim

package app

import "errors"

// containerLimit warns instead of failing Run, because no setting asks for the limit.
func (o Options) containerLimit() (uint64, error) {
	o.withDefaults().Logger.Warn("the build tag postrider_slim leaves out reading the container's memory limit", "advice", "set GOMEMLIMIT")
	return 0, errors.ErrUnsupported
}

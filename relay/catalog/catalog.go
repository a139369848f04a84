// Package catalog forwards to [github.com/postrider/postrider/payload/catalog], and its types are aliases.
//
// Deprecated: Import that package instead. It does not require the relay module.
package catalog

import (
	"io/fs"

	"github.com/postrider/postrider/payload/catalog"
)

// Catalog holds compiled schemas.
type Catalog = catalog.Catalog

// ValidationError reports one reason why a payload was rejected.
type ValidationError = catalog.ValidationError

// Load calls [catalog.Load].
func Load(dir string) (*Catalog, error) { return catalog.Load(dir) }

// LoadFS calls [catalog.LoadFS].
func LoadFS(fsys fs.FS) (*Catalog, error) { return catalog.LoadFS(fsys) }

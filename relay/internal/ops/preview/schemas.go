package preview

import (
	"fmt"
	"maps"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/similar"
	"github.com/postrider/postrider/internal/base/typename"
	"github.com/postrider/postrider/payload/catalog"
)

// maxNamed limits the schemas in a note, since a catalog may have thousands.
const maxNamed = 20

// noteSchemas reports what in the catalog validates less than it seems to.
func (p *previewer) noteSchemas() error {
	if p.cfg.Catalog.Dir == "" {
		return nil
	}
	schemas, err := catalog.LoadSchemas(p.cfg.Catalog.Dir)
	if err != nil {
		return err
	}
	for _, misspelling := range schemas.Misspellings() {
		p.note(diagnosis.Say("catalog.dir: " + misspelling))
	}
	if len(p.types) == 0 {
		return nil
	}
	files, unvalidated := schemas.Files(), maps.Clone(p.types)
	names := slices.Sorted(maps.Keys(files))
	var unused []string
	for _, name := range names {
		before := len(unvalidated)
		for _, spelling := range typename.Spellings(name) {
			delete(unvalidated, spelling)
		}
		if len(unvalidated) == before {
			unused = append(unused, files[name])
		}
	}
	folded := make([]similar.Type, len(names))
	for i, name := range names {
		folded[i] = similar.FoldType(name)
	}
	for _, eventType := range slices.Sorted(maps.Keys(unvalidated)) {
		if i := slices.IndexFunc(folded, similar.FoldType(eventType).Resembles); i >= 0 {
			p.note(diagnosis.Say(fmt.Sprintf("catalog.dir: events of type %q are not validated, because %s is for %q; name a schema exactly like the type",
				eventType, files[names[i]], names[i])))
		}
	}
	if len(unused) > 0 {
		list := fmt.Sprintf("%q", unused[:min(len(unused), maxNamed)])
		if len(unused) > maxNamed {
			list += fmt.Sprintf(" and %d more", len(unused)-maxNamed)
		}
		p.note(diagnosis.Say("catalog.dir: no previewed event has the type of " + list + "; check the spelling"))
	}
	return nil
}

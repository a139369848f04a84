package debezium

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
)

// The YAML parser takes time with the square of a file's nesting and of its keys.
const (
	maxYAMLLines  = 5000
	maxYAMLLevels = 2000
)

var (
	strimziKind = regexp.MustCompile(`(?m)(^[ -]*|[{,\s]")kind"?\s*:\s*["']?KafkaConnect(or)?\b`)
	opensLevel  = regexp.MustCompile(`[\[{,]|[-?:][ \t]+[-?]`)
)

// resource is a Kubernetes object. Its methods return nothing for what it lacks.
type resource struct {
	node    ast.Node
	anchors map[string]ast.Node
}

func parseResources(text []byte) (resources []resource, err error) {
	if strings.Count(string(text), "\n") > maxYAMLLines || len(opensLevel.FindAllIndex(text, maxYAMLLevels+1)) > maxYAMLLevels {
		return nil, errors.New("is too long or too deeply nested; keep only the KafkaConnector and KafkaConnect resources")
	}
	for _, document := range regexp.MustCompile(`(?m)^---(?:[ \t]+#.*)?[ \t]*\r?$`).Split(string(text), -1) {
		if !strimziKind.MatchString(document) {
			continue
		}
		file, err := parser.ParseBytes([]byte(strings.ReplaceAll(document, "\r\n", "\n")), 0, parser.AllowDuplicateMapKey())
		if e, ok := errors.AsType[yaml.Error](err); ok && e.GetToken() != nil {
			return nil, fmt.Errorf("has invalid YAML on line %d of a resource (render Helm templates first, and quote values that contain ': ')", e.GetToken().Position.Line)
		} else if err != nil {
			return nil, errors.New("has invalid YAML")
		}
		for _, doc := range file.Docs {
			root := resource{doc.Body, anchorsOf(doc.Body)}
			resources = append(resources, root)
			if items, ok := root.child("items").node.(*ast.SequenceNode); ok { // from kubectl get
				for _, item := range items.Values {
					resources = append(resources, resource{item, root.anchors})
				}
			}
		}
	}
	return resources, nil
}

func anchorsOf(root ast.Node) map[string]ast.Node {
	anchors := map[string]ast.Node{}
	if root != nil {
		for _, n := range ast.Filter(ast.AnchorType, root) {
			if anchor, ok := n.(*ast.AnchorNode); ok && anchor.Name != nil {
				anchors[anchor.Name.GetToken().Value] = anchor.Value
			}
		}
	}
	return anchors
}

// plain looks through anchors, aliases and tags.
func (r resource) plain() ast.Node {
	n := r.node
	for range 4 {
		switch v := n.(type) {
		case *ast.AnchorNode:
			n = v.Value
		case *ast.TagNode:
			n = v.Value
		case *ast.AliasNode:
			n = r.anchors[v.Value.GetToken().Value]
		}
	}
	return n
}

func (r resource) members() map[string]resource {
	members := map[string]resource{}
	if mapping, ok := r.plain().(*ast.MappingNode); ok {
		for _, pair := range mapping.Values {
			members[pair.Key.GetToken().Value] = resource{pair.Value, r.anchors}
		}
	}
	return members
}

func (r resource) child(path ...string) resource {
	for _, name := range path {
		r = r.members()[name]
	}
	return r
}

// text returns a scalar as it is written.
func (r resource) text() (_ string, ok bool) {
	switch v := r.plain().(type) {
	case nil, *ast.NullNode:
		return "", true
	case *ast.LiteralNode:
		return v.Value.Value, true
	case ast.ScalarNode:
		return v.GetToken().Value, true
	}
	return "", false
}

func (r resource) get(path ...string) string {
	text, _ := r.child(path...).text()
	return text
}

func (r resource) config() (settings map[string]string, err error) {
	settings = map[string]string{}
	for key, value := range r.child("spec", "config").members() {
		var single bool
		if settings[key], single = value.text(); !single {
			err = fmt.Errorf("has a mapping or a list in %.100q, where Connect takes a single value", key)
		}
	}
	return settings, err
}

func parseStrimzi(text []byte, name string) (connector, worker map[string]string, err error) {
	resources, err := parseResources(text)
	if err != nil {
		return nil, nil, err
	}
	var names []string
	for _, r := range resources {
		if r.get("kind") != "KafkaConnector" || name != "" && r.get("metadata", "name") != name {
			continue
		}
		settings, invalid := r.config()
		if name == "" && !hasRouter(settings) {
			continue
		}
		settings["name"], settings["connector.class"] = r.get("metadata", "name"), cmp.Or(r.get("spec", "class"), settings["connector.class"])
		connector, err, names = settings, invalid, append(names, settings["name"])
		worker = strimziWorker(resources, r.get("metadata", "labels", "strimzi.io/cluster"))
	}
	switch {
	case len(names) > 1:
		return nil, nil, fmt.Errorf("has several outbox connectors, so choose one with --connector-name: %.100q", names[:min(len(names), 20)])
	case connector == nil && hasTemplate(resources):
		return nil, nil, errTemplate
	case connector == nil && name != "":
		return nil, nil, errors.New("has no KafkaConnector with the name in --connector-name")
	case connector == nil:
		return nil, nil, errors.New("has no KafkaConnector with an EventRouter in its transforms" + withoutRouter)
	}
	return connector, worker, err
}

// errTemplate is for a file whose parameters look like the variables of Connect, and may have no values yet.
var errTemplate = errors.New("is an OpenShift Template; render it first with oc process --local -o yaml -f FILE")

func hasTemplate(resources []resource) bool {
	return slices.ContainsFunc(resources, func(r resource) bool { return r.get("kind") == "Template" })
}

func hasRouter(settings map[string]string) bool {
	return slices.ContainsFunc(list(settings["transforms"]), func(name string) bool {
		return strings.HasSuffix(settings["transforms."+name+".type"], "EventRouter")
	})
}

// strimziWorker returns the settings of the one KafkaConnect resource with this name, or with any if it is empty.
func strimziWorker(resources []resource, name string) map[string]string {
	resources = slices.DeleteFunc(slices.Clone(resources), func(r resource) bool {
		return r.get("kind") != "KafkaConnect" || name != "" && r.get("metadata", "name") != name
	})
	if len(resources) != 1 {
		return nil
	}
	settings, _ := resources[0].config()
	settings["bootstrap.servers"] = resources[0].get("spec", "bootstrapServers")
	for _, key := range []string{"key.converter", "value.converter"} {
		settings[key] = cmp.Or(settings[key], jsonConverter) // Strimzi's default
	}
	return settings
}

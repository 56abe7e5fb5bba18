# Prints the public functions, fields, constants and type aliases whose types differ between two rustdoc JSON files.
# cargo-semver-checks reports removed items, but it does not compare types.
# Input: [released, current]

def is_public: .visibility == "public";

# Emits the public items directly below an item, under the names by which users reach them.
def children($index):
  def lookup: select(. != null) | $index[tostring] // empty;
  def fields: (.kind | objects | .tuple // (.plain // .struct).fields)[] | lookup;
  def follow_reexport:
    .inner.use as $use
    | if $use == null then .
      elif $use.is_glob then $use.id | lookup | children($index)
      else $use.id | lookup | .name = $use.name
      end;

  .inner
  | (.["module"].items[]? | lookup | select(is_public) | follow_reexport),
    (.struct | fields | select(is_public)),
    (.variant | fields),
    (.enum.variants[]?, .trait.items[]? | lookup),
    ((.struct // .enum).impls[]? | lookup | .inner.impl | select(.trait == null) | .items[] | lookup | select(is_public));

# Lists {path, parent, item} for every public path of a crate.
def public_items:
  .index as $index
  | {path: "flashlock", item: $index[.root | tostring]}
  | [recurse(.path as $path | .item.id as $parent
      | .item | children($index) | {path: "\($path)::\(.name)", $parent, item: .})];

# Renders a type without lifetimes. `$names` maps ids to names, and `$self` is the name of `Self`.
def render($names; $self):
  def inner: render($names; $self);
  def list: map(inner | select(. != "")) | join(", ");

  if type == "array" then list
  elif type != "object" then . // "" | tostring
  elif has("lifetime") and length == 1 or has("outlives") then ""
  elif has("id") then ($names[.id | tostring] // .path) + (.args | inner | if . == "" then . else "<\(.)>" end)
  elif has("generic") then if .generic == "Self" then $self else .generic end
  elif has("borrowed_ref") then .borrowed_ref | (if .is_mutable then "&mut " else "&" end) + (.type | inner)
  elif has("tuple") then "(\(.tuple | list))"
  elif has("slice") or has("array") then "[\(list)]"
  elif has("impl_trait") then "impl \(list)"
  elif has("dyn_trait") then "dyn \(list)"
  else del(.lifetime, .modifier, .generic_params) | list
  end;

def signature($names):
  $names[.parent | tostring] as $self
  | .item.inner
  | if .function then
      .function
      | (if .header.is_async then "async " else "" end)
        + "fn(\(.sig.inputs | map(.[1]) | render($names; $self))) -> \(.sig.output // "()" | render($names; $self))"
    else
      .struct_field // (.constant // .static // .type_alias // .assoc_const).type // empty | render($names; $self)
    end;

# Maps each released path to its signature. The crate's own types are named by a released path, so moving or renaming
# one behind a re-export changes nothing.
def signatures($released_paths):
  (public_items | map(select($released_paths[.path])) | sort_by(.path)) as $items
  | (.paths | with_entries(.value |= "\(.path[0])::\(.path[-1])")) as $other_names
  | ($other_names + ($items | map({key: (.item.id | tostring), value: .path}) | from_entries)) as $names
  | $items
  | map({key: "\(.item.inner | keys[0]) \(.path)", value: signature($names)})
  | from_entries;

(.[0] | public_items | INDEX(.path)) as $released_paths
| map(signatures($released_paths)) as [$released, $current]
| $released
| to_entries[]
| select($current[.key] != null and $current[.key] != .value)
| "\(.key)\n  released: \(.value)\n  current:  \($current[.key])"

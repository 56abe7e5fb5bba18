# Prints the public functions, fields, constants and type aliases whose types differ between two rustdoc JSON files.
# cargo-semver-checks reports removed items, but it does not compare types.
# Input: [released, current]

include "items";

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

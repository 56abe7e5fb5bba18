# Finds the public items in a rustdoc JSON file.

def is_public: .visibility == "public";

# Emits the public items directly below an item, under the names by which users reach them.
def children($index):
  def lookup: select(. != null) | $index[tostring] // empty;
  def fields: (.kind | objects | .tuple // (.plain // .struct).fields)[] | lookup;
  # The index lacks the items of other crates, so their re-exports stand for them.
  def follow_reexport:
    .inner.use as $use
    | if $use == null then .
      elif $use.is_glob then $use.id | lookup | children($index)
      else (($use.id | lookup) // .) | .name = $use.name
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

# Prints how the new public paths outside `lock` differ from the list of allowed ones.
# Input: [released, current]. $list is the text of new-paths.txt.

include "items";

def paths_outside_lock: public_items | map(.path | select(startswith("flashlock::lock::") | not)) | unique;

map(paths_outside_lock) as [$released, $current]
| ($released | INDEX(.)) as $is_released
| ($current | map(select($is_released[.] | not))) as $new
| ($list | split("\n") | map(select(. != "" and (startswith("#") | not)))) as $allowed
| (($new - $allowed)[] | "new, but not listed: \(.)"),
  (($allowed - $new)[] | "listed, but not new: \(.)")

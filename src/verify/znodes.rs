//! Finds and deletes the ephemeral nodes in which ZooKeeper keeps locks.

use flashlock_lab::Node;

/// Deletes the ephemeral nodes of ZooKeeper whose paths contain one of `names`.
pub(super) async fn delete(node: &Node, names: &[String]) -> Result<(), zookeeper_client::Error> {
    let address = node.address().to_string();
    let client = zookeeper_client::Client::connect(&address).await?;
    // The locks of other testbeds have other UUIDs in their paths.
    let is_wanted = |path: &str| names.iter().any(|name| path.contains(name));
    for path in ephemeral(&client, |path| is_wanted(path) || !has_uuid(path)).await? {
        if is_wanted(&path) {
            match client.delete(&path, None).await {
                Ok(()) | Err(zookeeper_client::Error::NoNode) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

fn has_uuid(path: &str) -> bool {
    let mut windows = path.as_bytes().windows(uuid::fmt::Hyphenated::LENGTH);
    windows.any(|window| uuid::Uuid::try_parse_ascii(window).is_ok())
}

/// Returns the ephemeral nodes that can be reached through the paths that `is_visited`.
pub(super) async fn ephemeral(
    client: &zookeeper_client::Client,
    is_visited: impl Fn(&str) -> bool,
) -> Result<Vec<String>, zookeeper_client::Error> {
    let mut found = Vec::new();
    let mut unvisited = vec!["/".to_string()];
    while let Some(path) = unvisited.pop() {
        match client.get_children(&path).await {
            Ok((_, stat)) if stat.ephemeral_owner != 0 => found.push(path),
            Ok((children, _)) => {
                let parent = path.trim_end_matches('/');
                let paths = children.iter().map(|child| format!("{parent}/{child}"));
                unvisited.extend(paths.filter(|path| is_visited(path)));
            }
            Err(zookeeper_client::Error::NoNode) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

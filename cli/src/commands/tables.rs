//! Gets the tables that `kubectl get` prints from the API server.

use http::{Request, header::ACCEPT};
use kube::core::PartialObjectMeta;
use serde::Deserialize;
use serde_json::Value;

use crate::{error::Error, objects::Object, seed_cluster::SeedCluster};

/// A list as the API server formats it for kubectl.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Table {
    column_definitions: Vec<Column>,
    rows: Option<Vec<Row>>,
}

#[derive(Deserialize)]
struct Column {
    name: String,
    priority: i32,
}

#[derive(Deserialize)]
struct Row {
    cells: Vec<Value>,
    object: PartialObjectMeta,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Columns {
    Usual,
    /// The same, with the kind before each name.
    WithKind,
    Wide,
}

/// Returns the headings and the rows of a kind, or `None` if it has no objects.
pub(super) async fn rows<K: Object>(
    seed: &SeedCluster,
    wanted: Columns,
) -> Result<Option<Vec<Vec<String>>>, Error> {
    let failed = || seed.failed(format!("list {}", K::plural(&())));
    let request = Request::get(seed.list_api::<K>().resource_url())
        .header(ACCEPT, "application/json;as=Table;v=v1;g=meta.k8s.io");
    let request = request.body(Vec::new()).map_err(kube::Error::HttpError).map_err(failed())?;
    let Table { column_definitions: columns, rows } = seed.client.request(request).await.map_err(failed())?;
    let Some(rows) = rows.filter(|rows| !rows.is_empty()) else { return Ok(None) };
    let shown = |namespace: String, cells: Vec<String>| {
        let cells = cells
            .into_iter()
            .zip(&columns)
            .filter(|(_, column)| column.priority == 0 || wanted == Columns::Wide);
        [namespace].into_iter().chain(cells.map(|(cell, _)| cell)).collect::<Vec<_>>()
    };
    let mut table = vec![shown(
        "NAMESPACE".to_owned(),
        columns.iter().map(|column| column.name.to_uppercase()).collect(),
    )];
    for row in rows {
        let mut cells: Vec<String> = row.cells.into_iter().map(text_of).collect();
        if let Some(name) = cells.first_mut().filter(|_| wanted == Columns::WithKind) {
            *name = format!("{}/{name}", K::kind(&()).to_lowercase());
        }
        table.push(shown(row.object.metadata.namespace.unwrap_or_default(), cells));
    }
    Ok(Some(table))
}

fn text_of(cell: Value) -> String {
    match cell {
        Value::Null => String::new(),
        Value::String(text) => text,
        other => other.to_string(),
    }
}

//! The command `release`: builds, serves and lists releases and the images of add-ons, for a seed cluster that runs elsewhere.

use std::{
    fs::File,
    io::{self, Read as _},
    net::SocketAddr,
    path::Path,
};

use axum::{
    Router,
    body::Body,
    extract::{self, State},
    response::{IntoResponse as _, Response},
    routing::get,
};
use http::{StatusCode, header};
use seedbed_downloads::{self as artifacts, Addon};
use seedbed_host_packages::{Machines, Needs};
use seedbed_instance::{installed_registry, remote::ReleaseStore};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
};

use crate::{
    args::{ListFormat, ReleaseCommand},
    bundled,
    console::Console,
    daemons::serve_registry,
    error::Error,
    objects,
    provider::{self, Provider},
};

const CHUNK_BYTES: u64 = 1 << 20;

pub(super) async fn release(
    instance: &seedbed_instance::Instance,
    command: &ReleaseCommand,
    console: &Console,
) -> Result<(), Error> {
    match command {
        ReleaseCommand::Add { version } => super::versions::add(instance, *version, console),
        ReleaseCommand::Build { versions, pack, addons, store } => {
            build(&ReleaseStore { dir: store.dir.clone() }, versions, pack.as_deref(), addons, console)
        }
        ReleaseCommand::Serve { listen, store } => serve(existing(&store.dir)?, *listen, console).await,
        ReleaseCommand::List { output, url, store } => {
            list(&existing(&store.dir)?, output.zip(url.as_deref()), console)
        }
    }
}

fn existing(dir: &Path) -> Result<ReleaseStore, Error> {
    let store = ReleaseStore { dir: dir.to_owned() };
    if !dir.is_dir() || store.releases("")?.is_empty() {
        return Err(Error::message(format!(
            "no releases found in {}: run `kubectl seedbed release build` first, or choose another directory with --dir\n\
             To list the Kubernetes versions of an instance, run `kubectl --context seed get kubernetesreleases`",
            dir.display()
        )));
    }
    Ok(store)
}

fn build(
    store: &ReleaseStore,
    versions: &[String],
    pack: Option<&str>,
    addons: &[String],
    console: &Console,
) -> Result<(), Error> {
    let mut versions: Vec<&str> = versions.iter().map(String::as_str).collect();
    if versions.is_empty() && pack.is_none() {
        versions.push(bundled::default_version());
    }
    let addons = addons.iter().map(|name| name.parse()).collect::<Result<Vec<Addon>, _>>()?;
    let needs =
        Needs { machines: Machines::None, registry: true, images: !versions.is_empty(), ..Needs::default() };
    provider::install(needs, console)?;
    console.go_live();
    let provider = Provider::new(console)?;
    let add = |dir: &Path| {
        console.print_step("release", &format!("{} is in {}", store.add_release(dir)?, store.dir.display()));
        Ok::<_, Error>(())
    };
    for version in &versions {
        add(&provider.get(|session| artifacts::release(session, version, &[]))?)?;
    }
    if let Some(pack) = pack {
        let pack = provider.get(|session| artifacts::unpack(session, pack))?;
        add(&pack.release)?;
        store.add_images(&pack.addons)?;
    } else if let Some(version) = versions.first() {
        store.add_images(&provider.get(|session| artifacts::addons(session, version))?.join("images"))?;
    }
    for addon in addons {
        store.add_images(&provider.get(|session| artifacts::addon_images(session, addon))?.join("images"))?;
    }
    console.print_step("addons", &format!("{} images are in {}", store.images()?.len(), store.dir.display()));
    Ok(())
}

fn list(store: &ReleaseStore, objects: Option<(ListFormat, &str)>, console: &Console) -> Result<(), Error> {
    let Some((format, url)) = objects else {
        let name = |release: &Value| {
            format!("release   {}", release["metadata"]["name"].as_str().unwrap_or_default())
        };
        let images = store.images()?.into_iter().map(|name| format!("image     {name}"));
        let lines: Vec<String> = store.releases("")?.iter().map(name).chain(images).collect();
        console.print(&format!("KIND      NAME\n{}", lines.join("\n")));
        return Ok(());
    };
    let list = json!({"apiVersion": "v1", "kind": "List", "items": store.releases(url)?});
    match format {
        ListFormat::Json => console.print(&format!("{list:#}")),
        ListFormat::Yaml => console.print(objects::to_yaml(&list)?.trim_end()),
    }
    Ok(())
}

async fn serve(store: ReleaseStore, address: SocketAddr, console: &Console) -> Result<(), Error> {
    let server = format!("a server on {address}");
    let failed = || Error::run(&server);
    let listener = TcpListener::bind(address).await.map_err(failed())?;
    // With handlers, the registry's files are deleted at the end.
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed())?;
    let mut terminate = signal(SignalKind::terminate()).map_err(failed())?;
    let program = match installed_registry() {
        Some(program) => program,
        None => Provider::new(console)?.get(artifacts::registry)?,
    };
    let data = TempDir::with_prefix("seedbed-registry-")
        .map_err(Error::file("create a directory in", std::env::temp_dir()))?;
    let registry = store.start_registry(&program, data.path())?;
    let own = listener.local_addr().map_err(failed())?;
    let url = if own.ip().is_unspecified() {
        format!("http://THIS_MACHINE:{}", own.port())
    } else {
        format!("http://{own}")
    };
    console.print(&format!(
        "Serving {0} at {url}. Pass that URL to `host setup --mirror`, and create the releases:\n\n\
         kubectl seedbed release list --dir {0} --url {url} -o yaml | kubectl --context seed apply -f -",
        store.dir.display()
    ));
    let files = Router::new().route("/releases/{version}/{name}", get(file)).with_state(store);
    tokio::select! {
        result = axum::serve(listener, files.merge(serve_registry::router(registry.address, None))) => result.map_err(failed()),
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}

async fn file(
    State(store): State<ReleaseStore>,
    extract::Path((version, name)): extract::Path<(String, String)>,
) -> Response {
    let file = store.file(&version, &name).and_then(|path| File::open(path).ok());
    let Some((length, file)) = file.and_then(|file| Some((file.metadata().ok()?.len(), file))) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let chunks = futures::stream::try_unfold(file, async |file| {
        tokio::task::spawn_blocking(move || {
            let mut chunk = Vec::new();
            (&file).take(CHUNK_BYTES).read_to_end(&mut chunk)?;
            Ok::<_, io::Error>((!chunk.is_empty()).then_some((chunk, file)))
        })
        .await?
    });
    ([(header::CONTENT_LENGTH, length)], Body::from_stream(chunks)).into_response()
}

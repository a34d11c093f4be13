//! `provision bundle pack` and `unpack`, and the output options of all commands that write bundles

use std::path::{Path, PathBuf};

use super::args::FormArg;
use super::args::OutArg;
use crate::bundle;
use crate::bundle::{Form, Output, Written};
use crate::cli::shared::{Global, sink};
use crate::core::error::{Error, Kind, Result};
use crate::report::streams::{field, path_field};

/// The path and the form of the output. `--split`, or a path that ends in `.tar`, selects a tar.
pub(super) fn output(arg: &OutArg) -> Result<Output> {
    let tar = arg.out.extension().is_some_and(|e| e == "tar");
    let form = match (arg.form, arg.split) {
        (Some(FormArg::Dir), Some(_)) => {
            return Err(Error::new(Kind::Usage, "a directory is not split into volumes").hint("remove --form dir"));
        }
        (_, Some(size)) => Form::Volumes(size),
        (Some(FormArg::Tar), None) => Form::Tar,
        (None, None) if tar => Form::Tar,
        (Some(FormArg::Dir) | None, None) => Form::Directory,
    };
    Ok(Output { place: arg.out.clone(), form })
}

pub(super) async fn pack(bundle: &Path, out: PathBuf, split: Option<u64>, global: &Global) -> Result<()> {
    let out = Output { place: out, form: split.map_or(Form::Tar, Form::Volumes) };
    let written = bundle::pack(bundle, &out, sink(global)).await?;
    super::trust::warn_if_refused(&out.place)?;
    print_result(&out, written);
    Ok(())
}

pub(super) async fn unpack(bundle: &Path, out: PathBuf, global: &Global) -> Result<()> {
    let out = Output { place: out, form: Form::Directory };
    let written = bundle::pack(bundle, &out, sink(global)).await?;
    print_result(&out, written);
    Ok(())
}

/// Prints the path and the size of the bundle.
pub(super) fn print_result(out: &Output, written: Written) {
    path_field("bundle", &out.place);
    field("bytes", written.bytes);
    field("volumes", written.volumes);

    let (place, mb) = (out.place.display(), written.bytes.div_ceil(1_000_000));
    match out.form {
        Form::Volumes(_) => println!("{place}.001 to .{:03}: {mb} MB in {} volumes", written.volumes, written.volumes),
        Form::Directory | Form::Tar => println!("{place}: {mb} MB"),
    }
}

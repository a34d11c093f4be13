//! HTML pages from templates.

use tera::{Context, Tera};

use super::error::{Context as _, Result};

/// The name ends in `.html`, so tera escapes every value.
const NAME: &str = "page.html";

/// Renders a page.
///
/// Errors: the template is invalid or uses a value that `values` does not have. The templates are constants, and tests
/// render them.
pub fn page(template: &str, values: serde_json::Value) -> Result<String> {
    let mut tera = Tera::default();
    tera.add_raw_template(NAME, template).context(|| "failed to read the page's template".into())?;
    let values = Context::from_serialize(&values).context(|| "failed to prepare the page".into())?;
    tera.render(NAME, &values).context(|| "failed to render the page".into())
}

//! Lets templates go through a list one item at a time.
//!
//! The template engine holds the fields as a tree of values, and copies the tree for each part that a template
//! includes. So a list is packed: in the tree it is a list with a single string, which has one line of JSON for each
//! item. An empty list stays empty, so conditions work as usual.

use std::io;

use handlebars::{
    BlockContext, Context, Handlebars, Helper, HelperDef, HelperResult, Output, RenderContext, RenderErrorReason,
    Renderable,
};
use serde_json::Value;

/// The most bytes that one list may render to: twice the limit of a mail's content, which leaves room for markup.
const MAX_RENDERED_BYTES: usize = 32 << 20;

/// A list that is being packed.
#[derive(Default)]
pub(super) struct PackedList(String);

impl PackedList {
    pub(super) fn push(&mut self, item: &Value) {
        self.0.extend([item.to_string().as_str(), "\n"]);
    }

    pub(super) fn finish(self) -> Value {
        Value::Array(if self.0.is_empty() { Vec::new() } else { vec![self.0.into()] })
    }
}

/// The helper `each` for packed lists. It has only the features that the check of templates allows.
pub(super) struct EachHelper;

impl HelperDef for EachHelper {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        state: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        let Some(template) = helper.template() else { return Ok(()) };
        let Some(lines) = helper.param(0).and_then(|list| list.value()[0].as_str()) else {
            return helper.inverse().map_or(Ok(()), |otherwise| otherwise.render(registry, context, state, out));
        };
        let mut out = LimitedOutput { out, remaining_bytes: MAX_RENDERED_BYTES };
        let mut lines = lines.lines().enumerate().peekable();
        while let Some((index, line)) = lines.next() {
            let mut item = BlockContext::new();
            item.set_base_value(serde_json::from_str(line).map_err(RenderErrorReason::SerdeError)?);
            item.set_local_var("first", (index == 0).into());
            item.set_local_var("last", lines.peek().is_none().into());
            state.push_block(item);
            template.render(registry, context, state, &mut out)?;
            state.pop_block();
        }
        Ok(())
    }
}

struct LimitedOutput<'a> {
    out: &'a mut dyn Output,
    remaining_bytes: usize,
}

impl Output for LimitedOutput<'_> {
    fn write(&mut self, text: &str) -> io::Result<()> {
        self.remaining_bytes = self.remaining_bytes.checked_sub(text.len()).ok_or(io::ErrorKind::FileTooLarge)?;
        self.out.write(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_renders_to_32_mib_at_most() {
        let mut registry = Handlebars::new();
        registry.register_helper("each", Box::new(EachHelper));
        let template = ["{{#each this}}", &"w".repeat(8192), "{{/each}}"].concat();
        let bytes = |items: usize| {
            let mut list = PackedList::default();
            (0..items).for_each(|_| list.push(&Value::Null));
            registry.render_template(&template, &list.finish()).ok().map(|text| text.len())
        };
        assert_eq!([4096, 4097].map(bytes), [Some(32 << 20), None]);
    }
}

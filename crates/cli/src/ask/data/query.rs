//! Query: `dui query` sends a query to many members at the same time, and shows their answers.

use dui_client::{QueryOptions, QueryResult};

use super::events;
use crate::args::QueryArgs;
use crate::ask::common::client::client;
use crate::ask::common::phrases::{shown_payload, without_answer};
use crate::failure::{FAILED, Failure};
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::Text;

/// Sends a query to the members. The exit code is 1 if no member answers.
pub(crate) async fn query(args: QueryArgs) -> Result<u8, Failure> {
    let payload = events::typed(&args.payload)?;
    let mut options = QueryOptions::default().timeout(args.timeout);
    for (key, value) in &args.tag {
        options = options.tag(key, value);
    }
    let client = client(&args.ask)?;
    let result = client.query(&args.name, payload, &options).await?;
    let screen = Screen::stdout();
    if result.answers.is_empty() && result.silent.is_empty() && !args.json {
        return Err(Failure::failed("no member that is alive has these tags"));
    }
    screen.answer(args.json, &result, || picture(&result, screen.layout()))?;
    Ok(if result.answers.is_empty() { FAILED } else { 0 })
}

fn picture(result: &QueryResult, layout: Layout) -> Text {
    let QueryResult { answers, silent } = result;
    let mut text = Text::default();
    if !answers.is_empty() {
        let mut table = Table::new(&["NAME", "AFTER", "ANSWER"]);
        for answer in answers {
            let payload = shown_payload(&answer.payload);
            table.row(vec![
                answer.name.as_str().into(),
                format!("{:.1}ms", answer.after_ms).into(),
                // The answer is often the output of a handler command, which usually ends with a
                // line break. Do not show this line break.
                Cell::value(payload.trim_end()),
            ]);
        }
        text.push(table.render(layout));
    }
    text.push(without_answer(silent, layout));
    text
}

#[cfg(test)]
mod tests {
    use dui_client::{QueryAnswer, SilentMember};

    use super::*;
    use crate::table::tests::pipe;

    #[test]
    fn answers_come_first_and_then_the_members_without_one() {
        let mut result = QueryResult {
            answers: vec![QueryAnswer {
                id: "a1".into(),
                name: "ann".into(),
                after_ms: 3.21,
                payload: b"0.7\n".to_vec().into(),
            }],
            silent: vec![SilentMember {
                id: "b0".into(),
                name: "bo".into(),
                why: "it did not answer in time".into(),
            }],
        };
        assert_eq!(
            picture(&result, pipe(80)).as_str(),
            "NAME  AFTER  ANSWER\n\
             ann   3.2ms  0.7\n\
             NO ANSWER  REASON\n\
             bo         it did not answer in time\n"
        );
        result.answers.clear();
        let text = picture(&result, pipe(80));
        assert!(text.as_str().starts_with("NO ANSWER"), "{text:?}");
    }
}

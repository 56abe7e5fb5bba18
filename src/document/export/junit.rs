//! Renders `junit.xml`, which CI servers display.

use minijinja::HtmlEscape;

use crate::text::{Language, Text};
use crate::{Status, TestCase, TestSuite};

pub(crate) fn render(suite: &TestSuite, language: Language) -> String {
    let count = |status| suite.cases.iter().filter(|it| it.status == status).count();
    let name = escape(&suite.name, language);
    let cases: String = suite
        .cases
        .iter()
        .map(|it| case(it, &name, language))
        .collect();
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n\
         <testsuite name=\"{name}\" tests=\"{}\" failures=\"{}\" errors=\"{}\" skipped=\"{}\" time=\"{:.1}\">\n\
         {cases}</testsuite>\n</testsuites>\n",
        suite.cases.len(),
        count(Some(Status::Bad)),
        count(Some(Status::Unknown)),
        count(None),
        suite.seconds,
    )
}

fn case(case: &TestCase, suite: &str, language: Language) -> String {
    let message = escape(&case.message, language);
    let details: Vec<_> = case.details.iter().map(|it| escape(it, language)).collect();
    let details = details.join("\n");
    let with_message = |element| format!("<{element} message=\"{message}\">{details}</{element}>");
    let result = match case.status {
        Some(Status::Good | Status::Caution) => {
            format!("<system-out>{message}\n{details}</system-out>")
        }
        Some(Status::Bad) => with_message("failure"),
        Some(Status::Unknown) => with_message("error"),
        None => with_message("skipped"),
    };
    format!(
        "<testcase classname=\"{suite}\" name=\"{}\">{result}</testcase>\n",
        case.id
    )
}

/// XML cannot represent the last two code points of the basic plane.
fn escape(text: &Text, language: Language) -> String {
    let text = text.render(language).replace(['\u{fffe}', '\u{ffff}'], " ");
    HtmlEscape(&text).to_string()
}

//! Views: `dui views` shows the numbered member lists on which the managers have
//! agreed.

use dui_client::{View, ViewList, WatchEvent, WatchFilter};

use crate::args::ViewsArgs;
use crate::ask::common::client::client;
use crate::ask::common::names::Names;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::Text;

/// Lists the stored views. With `--watch`, also shows new ones.
pub(crate) async fn views(args: ViewsArgs) -> Result<(), Failure> {
    let client = client(&args.ask)?;
    let screen = Screen::stdout();
    if !args.watch {
        let list = client.views(None).await?;
        return screen.answer(args.json, &list, || table(&list, screen.layout()));
    }
    let filter = WatchFilter {
        leader: true,
        ..WatchFilter::default()
    };
    let mut watch = client.watch(&filter, None).await?;
    let (mut shown, mut names) = (Shown::default(), Names::default());
    let mut begun = false;
    while let Some(watched) = watch.next().await {
        // New views are possible only after a `Reset` or `ViewChanged` event.
        if !matches!(
            watched?.event,
            WatchEvent::Reset(_) | WatchEvent::ViewChanged(_)
        ) {
            continue;
        }
        let mut list = client.views(None).await?;
        names.learn(&list);
        shown.keep_new(&mut list);
        if args.json {
            for view in &list.views {
                screen.print(&Text::json(view)?)?;
            }
        } else if begun {
            for view in &list.views {
                screen.print(&line(view, &names))?;
            }
        } else {
            screen.print(&table(&list, screen.layout()))?;
        }
        begun = true;
    }
    Ok(())
}

/// The cluster id and the sequence number of the newest view that was shown. Each
/// cluster numbers its views separately.
#[derive(Default)]
struct Shown(Option<(String, u64)>);

impl Shown {
    fn keep_new(&mut self, list: &mut ViewList) {
        let shown = self.0.take();
        let is_new = |view: &View| {
            let last = shown.as_ref();
            last.is_none_or(|(cluster, number)| {
                *cluster != view.cluster_id || *number < view.number
            })
        };
        let newest = list.views.last();
        let newest = newest.map(|view| (view.cluster_id.clone(), view.number));
        list.views.retain(is_new);
        self.0 = newest.or(shown);
    }
}

fn table(list: &ViewList, layout: Layout) -> Text {
    let mut names = Names::default();
    names.learn(list);
    let mut table = Table::new(&["NUMBER", "REVISION", "CHANGE"]);
    for view in &list.views {
        table.row(vec![
            view.number.to_string().into(),
            view.revision.to_string().into(),
            Cell::prose(change(view, &names)),
        ]);
    }
    table.render(layout)
}

fn line(view: &View, names: &Names) -> Text {
    let change = change(view, names);
    // `dui views --watch` has already printed a table heading. Use the same column widths.
    Text::line(format!(
        "{:<6}  {:<8}  {change}",
        view.number, view.revision
    ))
}

/// Describes the difference from the previous view, such as `+ann -bo(failed)`.
pub(super) fn change(view: &View, names: &Names) -> String {
    let joined = view.joined.iter().map(|it| format!("+{}", it.name));
    let left = view
        .left
        .iter()
        .map(|id| format!("-{}(left)", names.of(id)));
    let failed = view.failed.iter();
    let failed = failed.map(|id| format!("-{}(failed)", names.of(id)));
    let all: Vec<String> = joined.chain(left).chain(failed).collect();
    all.join(" ")
}

#[cfg(test)]
mod tests {
    use dui_client::{Role, ViewMember};

    use super::*;
    use crate::table::tests::pipe;

    fn view(number: u64, joined: &[&str], left: &[&str], failed: &[&str]) -> View {
        let id = |name: &&str| name.repeat(16);
        let seen = |name: &&str| ViewMember {
            id: id(name),
            name: (*name).into(),
            address: "127.0.0.1:7781".into(),
            role: Role::Manager,
        };
        View {
            cluster_id: "c1".into(),
            number,
            revision: 2 * number,
            joined: joined.iter().map(seen).collect(),
            left: left.iter().map(id).collect(),
            failed: failed.iter().map(id).collect(),
        }
    }

    fn list(views: Vec<View>) -> ViewList {
        ViewList {
            cluster_id: Some("c1".into()),
            views,
            members: Vec::new(),
        }
    }

    #[test]
    fn a_view_tells_who_came_and_how_others_went() {
        let list = list(vec![
            view(7, &["bo", "cy"], &[], &[]),
            view(8, &["di"], &["cy"], &["bo", "eve"]),
        ]);
        assert_eq!(
            table(&list, pipe(80)).as_str(),
            "NUMBER  REVISION  CHANGE\n\
             7       14        +bo +cy\n\
             8       16        +di -cy(left) -bo(failed) -eveeveev(failed)\n"
        );
        let names = Names::default();
        let next = line(&view(9, &["bo"], &[], &[]), &names);
        assert_eq!(next.as_str(), "9       18        +bo\n");
    }

    #[test]
    fn each_view_is_shown_once_and_those_of_another_cluster_anew() {
        let mut shown = Shown::default();
        let mut new = |views: Vec<View>| -> Vec<u64> {
            let mut list = list(views);
            shown.keep_new(&mut list);
            list.views.iter().map(|view| view.number).collect()
        };
        let of = |number| view(number, &["bo"], &[], &[]);
        assert_eq!(new(vec![of(1), of(2)]), [1, 2]);
        assert_eq!(new(vec![]), [0; 0]);
        assert_eq!(new(vec![of(1), of(2), of(3)]), [3]);
        let other = View {
            cluster_id: "c2".into(),
            ..of(1)
        };
        assert_eq!(new(vec![other]), [1]);
    }
}

//! Turns the findings of a node into a report or a project. No function here reads or writes a file.
//!
//! [`secrets`] runs on the node. [`baseline`] and [`project`] run on the controller, and take each finding for hostile.

pub mod baseline;
pub mod project;
pub mod secrets;
mod ufw;

use findings::Category;

fn heading(category: Category) -> &'static str {
    match category {
        Category::Accounts => "Accounts",
        Category::SshKeys => "SSH keys",
        Category::SudoRules => "Sudo rules",
        Category::Ports => "Listening ports",
        Category::Containers => "Containers",
        Category::Units => "Units",
        Category::CronJobs => "Cron jobs",
        Category::Repositories => "Repositories",
        Category::Packages => "Packages",
        Category::Files => "Files",
    }
}

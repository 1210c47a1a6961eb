//! Language server for manifests: `runtime lsp`.
//!
//! It reports errors as somebody types, completes names, shows documentation, finds definitions and
//! formats. An incomplete text has no syntax tree, so `cursor` and `outline` read its tokens.

mod completion;
mod cursor;
mod diagnostics;
mod documents;
mod hover;
mod outline;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::PathBuf;

use completion::CompletionNames;
use cursor::Cursor;
use documents::{Documents, path_of};
use lsp_server::{Connection, ErrorCode, Message, Notification, Request, Response};
use lsp_types::notification::{
    DidChangeTextDocument, DidCloseTextDocument, DidOpenTextDocument, Notification as _,
};
use lsp_types::request::{Completion, Formatting, GotoDefinition, HoverRequest, Request as _};
use lsp_types::{
    CompletionOptions, CompletionParams, DidChangeTextDocumentParams, DidCloseTextDocumentParams,
    DidOpenTextDocumentParams, DocumentFormattingParams, GotoDefinitionParams, HoverParams,
    HoverProviderCapability, OneOf, ServerCapabilities, TextDocumentPositionParams,
    TextDocumentSyncCapability, TextDocumentSyncKind, TextEdit,
};
use runtime_controller::DraftChecker;
use runtime_language::format::format;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

/// Error of the connection to the editor.
#[derive(Debug, thiserror::Error)]
#[error("the editor does not speak the language server protocol: {0}")]
pub struct ConnectionError(String);

/// Serves one editor until it ends the connection.
pub fn serve(connection: &Connection, drafts: DraftChecker) -> Result<(), ConnectionError> {
    let failed = |error: &dyn Display| ConnectionError(error.to_string());
    let capabilities = serde_json::to_value(capabilities()).map_err(|error| failed(&error))?;
    connection.initialize(capabilities).map_err(|error| failed(&error))?;
    let mut server =
        Server { connection, drafts, documents: Documents::default(), changed: BTreeSet::new() };
    for message in &connection.receiver {
        match message {
            Message::Request(request) => {
                if connection.handle_shutdown(&request).map_err(|error| failed(&error))? {
                    return Ok(());
                }
                let response = server.handle_request(request);
                server.send(response);
            }
            Message::Notification(notification) => server.handle_notification(notification),
            Message::Response(_) => {}
        }
        // Check once for several quick changes.
        if connection.receiver.is_empty() {
            server.check();
        }
    }
    Ok(())
}

fn capabilities() -> ServerCapabilities {
    ServerCapabilities {
        text_document_sync: Some(TextDocumentSyncCapability::Kind(TextDocumentSyncKind::FULL)),
        completion_provider: Some(CompletionOptions {
            trigger_characters: Some(vec![".".to_owned(), "\"".to_owned()]),
            ..CompletionOptions::default()
        }),
        hover_provider: Some(HoverProviderCapability::Simple(true)),
        definition_provider: Some(OneOf::Left(true)),
        document_formatting_provider: Some(OneOf::Left(true)),
        ..ServerCapabilities::default()
    }
}

struct Server<'c> {
    connection: &'c Connection,
    drafts: DraftChecker,
    documents: Documents,
    /// Files that were changed since the last check.
    changed: BTreeSet<PathBuf>,
}

impl Server<'_> {
    fn send(&self, message: impl Into<Message>) {
        // If the editor has gone, the loop in `serve` ends.
        let _ = self.connection.sender.send(message.into());
    }

    fn handle_notification(&mut self, notification: Notification) {
        let (uri, text) = match notification.method.as_str() {
            DidOpenTextDocument::METHOD => {
                let Some(opened) = parse_params::<DidOpenTextDocumentParams>(notification.params)
                else {
                    return;
                };
                (opened.text_document.uri, Some(opened.text_document.text))
            }
            DidChangeTextDocument::METHOD => {
                let Some(changed) =
                    parse_params::<DidChangeTextDocumentParams>(notification.params)
                else {
                    return;
                };
                let Some(change) = changed.content_changes.into_iter().next_back() else { return };
                (changed.text_document.uri, Some(change.text))
            }
            DidCloseTextDocument::METHOD => {
                let Some(closed) = parse_params::<DidCloseTextDocumentParams>(notification.params)
                else {
                    return;
                };
                (closed.text_document.uri, None)
            }
            _ => return,
        };
        if let Some(path) = path_of(&uri) {
            self.documents.set(&path, text);
            self.changed.insert(path);
        }
    }

    fn handle_request(&mut self, request: Request) -> Response {
        let Request { id, method, params } = request;
        let answer = match method.as_str() {
            Completion::METHOD => parse_params::<CompletionParams>(params).map(|params| {
                let found = self.document_and_offset(&params.text_document_position, false).map(
                    |(path, text, end)| {
                        let is_test = path.to_string_lossy().ends_with(".test.hcl");
                        let names = CompletionNames {
                            outline: self.documents.outline(&path),
                            documents: &self.documents,
                            is_test,
                        };
                        completion::items(&Cursor::at(&text[..end]), &names, &mut self.drafts)
                    },
                );
                json(found)
            }),
            HoverRequest::METHOD => parse_params::<HoverParams>(params).map(|params| {
                let at = self.document_and_offset(&params.text_document_position_params, true);
                json(at.and_then(|(path, text, end)| {
                    let cursor = Cursor::at(&text[..end]);
                    let declared = self
                        .documents
                        .outline(&path)
                        .into_iter()
                        .find(|item| item.is_named(&cursor));
                    let declaration = declared.and_then(|item| self.documents.declaration(&item));
                    hover::hover(&cursor, &text[end..], declaration, &mut self.drafts)
                }))
            }),
            GotoDefinition::METHOD => parse_params::<GotoDefinitionParams>(params).map(|params| {
                let at = self.document_and_offset(&params.text_document_position_params, true);
                let found = at.and_then(|(path, text, end)| {
                    let outline = self.documents.outline(&path);
                    let item = outline
                        .into_iter()
                        .find(|item| item.is_named(&Cursor::at(&text[..end])))?;
                    self.documents.location(&item)
                });
                json(found)
            }),
            Formatting::METHOD => parse_params::<DocumentFormattingParams>(params).map(|params| {
                let text =
                    path_of(&params.text_document.uri).and_then(|path| self.documents.text(&path));
                json(text.map(|text| {
                    vec![TextEdit { range: documents::full_range(&text), new_text: format(&text) }]
                }))
            }),
            _ => {
                return Response::new_err(
                    id,
                    ErrorCode::MethodNotFound as i32,
                    format!("unknown method `{method}`"),
                );
            }
        };
        match answer {
            Some(answer) => Response::new_ok(id, answer),
            None => Response::new_err(
                id,
                ErrorCode::InvalidParams as i32,
                "invalid parameters".to_owned(),
            ),
        }
    }

    /// Returns a document, and a position in it as an offset in bytes. With `whole`, that of the
    /// end of the word.
    fn document_and_offset(
        &self,
        position: &TextDocumentPositionParams,
        whole: bool,
    ) -> Option<(PathBuf, String, usize)> {
        let path = path_of(&position.text_document.uri)?;
        let text = self.documents.text(&path)?;
        let mut end = documents::offset(&text, position.position);
        if whole {
            end += text[end..].find(|c: char| !cursor::is_word(c)).unwrap_or(text.len() - end);
        }
        Some((path, text, end))
    }

    /// Checks the changed files, and sends their errors.
    fn check(&mut self) {
        for path in std::mem::take(&mut self.changed) {
            for message in diagnostics::of(&path, &mut self.documents, &mut self.drafts) {
                self.send(message);
            }
        }
    }
}

fn parse_params<T: DeserializeOwned>(params: Json) -> Option<T> {
    serde_json::from_value(params).ok()
}

fn json<T: Serialize>(answer: T) -> Json {
    serde_json::to_value(answer).unwrap_or_default()
}

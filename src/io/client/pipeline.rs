//! Sends the same request for many paths without waiting for each reply.

use super::error::ClientError;
use super::handle::Client;

/// Runs `request` for all paths concurrently, and returns the results in the order of `paths`.
pub async fn pipeline<T, F>(
    client: &Client,
    paths: Vec<String>,
    request: impl Fn(Client, String) -> F,
) -> Vec<Result<T, ClientError>>
where
    T: Send + 'static,
    F: Future<Output = Result<T, ClientError>> + Send + 'static,
{
    let asked: Vec<_> = paths.into_iter().map(|path| tokio::spawn(request(client.clone(), path))).collect();
    let mut answers = Vec::with_capacity(asked.len());
    for answer in asked {
        answers.push(answer.await.unwrap_or(Err(ClientError::Closed)));
    }
    answers
}

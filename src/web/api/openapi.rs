//! Declares a route together with its part of the OpenAPI document. The schemas come from the handlers' types.
//!
//! The attribute `utoipa::path` cannot describe a handler that is generic over the kind of receiver, so routes use the
//! builders.

use std::sync::Arc;

use axum::Json;
use axum::extract::NestedPath;
use axum::extract::rejection::NestedPathRejection;
use axum::handler::Handler;
use axum::routing::{MethodRouter, get, on};
use utoipa::openapi::info::InfoBuilder;
use utoipa::openapi::path::{OperationBuilder, ParameterBuilder, ParameterIn};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::schema::{
    ArrayBuilder, ComponentsBuilder, KnownFormat, ObjectBuilder, SchemaFormat, SchemaType, Type,
};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{
    Content, HttpMethod, OpenApi, OpenApiBuilder, Paths, Ref, RefOr, Required, Response, ResponseBuilder, Schema,
    Server,
};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::PathItemExt;
use utoipa_axum::router::UtoipaMethodRouter;

use super::idempotency;
use super::inputs::AllowedInputs;
use super::limits::{MAX_BODY_BYTES, MAX_IN_FLIGHT_PER_CUSTOMER};
use super::paging::Paging;
use super::problem::{self, Problem};
use super::tokens::Permission;

const JSON_MEDIA_TYPE: &str = "application/json";

/// The errors of all routes.
const ERROR_RESPONSES: [(u16, &str); 11] = [
    (400, "A parameter is unknown or malformed, or the JSON is."),
    (401, "The token is missing, wrong, expired or revoked."),
    (403, "The token does not allow this."),
    (404, "It does not exist or belongs to another customer, or the API is off."),
    (408, "The body arrived too slowly."),
    (409, "The current state does not allow this."),
    (413, "The body is too large."),
    (415, "The body is not declared as application/json."),
    (422, "A field is unknown, or a value is not valid."),
    (429, "Too many requests. Retry-After says when to try again."),
    (503, "The server or its database is busy. Retry-After says when to try again."),
];

/// The document without paths.
pub(super) fn base_document() -> OpenApi {
    let description = format!(
        "Manages receivers and their deliveries, and records events and mail. Other bodies have at most {MAX_BODY_BYTES} bytes. \
         Each replica limits the rate of each token, and takes {MAX_IN_FLIGHT_PER_CUSTOMER} requests of one customer at a time. A \
         customer's token reaches only that customer's endpoints and their deliveries. A token that only sends reaches \
         only `POST /events` and `POST /mail`. Objects in answers may gain fields, and enums may gain values."
    );
    let info = InfoBuilder::new().title("Postrider").version(env!("CARGO_PKG_VERSION")).description(Some(description));
    let components = ComponentsBuilder::new()
        .security_scheme("token", SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer)))
        .schema_from::<Problem>();
    let components = ERROR_RESPONSES.iter().fold(components, |components, (status, meaning)| {
        let content = Content::new(Some(Ref::from_schema_name(Problem::name())));
        let response = ResponseBuilder::new().description(*meaning).content(problem::MEDIA_TYPE, content);
        components.response(format!("Error{status}"), response.build())
    });
    OpenApiBuilder::new()
        .info(info.build())
        .components(Some(components.build()))
        .security(Some([SecurityRequirement::new("token", Vec::<String>::new())]))
        .build()
}

/// Serves the document with the path that the host has mounted the router at.
pub(super) fn serve(document: OpenApi) -> MethodRouter {
    let document = Arc::new(document);
    AllowedInputs::default().enforce_on(get(move |mounted: Result<NestedPath, NestedPathRejection>| {
        let mut document = OpenApi::clone(&document);
        document.servers = mounted.ok().map(|path| vec![Server::new(path.as_str())]);
        std::future::ready(Json(document))
    }))
}

pub(super) struct RouteBuilder {
    method: HttpMethod,
    path: String,
    operation: OperationBuilder,
    schemas: Vec<(String, RefOr<Schema>)>,
    permission: Option<Permission>,
}

impl RouteBuilder {
    /// `id` names the operation in generated clients. The first segment of the path is its tag.
    pub(super) fn new(method: HttpMethod, path: &str, id: &str, summary: &str) -> Self {
        let tag = path.split('/').nth(1).unwrap_or_default();
        let mut operation = OperationBuilder::new().tag(tag).operation_id(Some(id)).summary(Some(summary));
        if path.contains("{id}") {
            // The type of the `id` in responses, so that a generated client can pass one on as it is.
            let format = ["deliveries", "plans", "tokens"]
                .contains(&tag)
                .then_some(SchemaFormat::KnownFormat(KnownFormat::Uuid));
            let id = ParameterBuilder::new()
                .name("id")
                .parameter_in(ParameterIn::Path)
                .schema(Some(ObjectBuilder::new().schema_type(Type::String).format(format).build()));
            operation = operation.parameter(id.required(Required::True).build());
        }
        for (status, _) in ERROR_RESPONSES {
            operation = operation.response(status.to_string(), Ref::from_response_name(format!("Error{status}")));
        }
        Self { method, path: path.to_owned(), operation, schemas: Vec::new(), permission: None }
    }

    pub(super) fn description(self, description: &str) -> Self {
        Self { operation: self.operation.description(Some(description)), ..self }
    }

    /// Refuses a token without this permission.
    pub(super) fn requires(self, permission: Permission) -> Self {
        Self { permission: Some(permission), ..self }
    }

    pub(super) fn query<P: IntoParams>(self) -> Self {
        let operation = P::into_params(|| None).into_iter().fold(self.operation, OperationBuilder::parameter);
        Self { operation, ..self }
    }

    /// The handler uses [`idempotency::IdempotencyKey`].
    pub(super) fn idempotent(self) -> Self {
        let meaning = "For a day, a repeat of the request with the same key and token does not act again.";
        let schema = ObjectBuilder::new()
            .schema_type(Type::String)
            .min_length(Some(1))
            .max_length(Some(idempotency::MAX_KEY_BYTES));
        let key = ParameterBuilder::new()
            .name(idempotency::HEADER)
            .parameter_in(ParameterIn::Header)
            .schema(Some(schema.build()));
        let key = key.required(Required::False).description(Some(meaning));
        Self { operation: self.operation.parameter(key.build()), ..self }
    }

    pub(super) fn body<T: ToSchema>(mut self) -> Self {
        let schema = self.schema_ref::<T>();
        self.body_schema(schema)
    }

    /// The settings `T` of a new `Added`. The fields in `required` are optional only in a change. Generators cannot
    /// merge `allOf` with a bare list of required fields, so this is a schema of its own.
    pub(super) fn creation_body<T: ToSchema, Added: ToSchema>(mut self, required: &[&str]) -> Self {
        let mut schema = T::schema();
        if let RefOr::T(Schema::Object(object)) = &mut schema {
            object.required.extend(required.iter().map(|field| (*field).to_owned()));
        }
        T::schemas(&mut self.schemas);
        let schema = self.register_schema(format!("New{}", Added::name()), schema);
        self.body_schema(schema)
    }

    pub(super) fn response<T: ToSchema>(mut self, status: u16) -> Self {
        let schema = self.schema_ref::<T>();
        self.response_schema(status, schema)
    }

    pub(super) fn paged_response<T: ToSchema>(mut self) -> Self {
        let next = ObjectBuilder::new()
            .schema_type(SchemaType::from_iter([Type::String, Type::Null]))
            .description(Some("The cursor of the next page. The list ends only when this is null."));
        let items = ArrayBuilder::new().items(self.schema_ref::<T>());
        let page =
            ObjectBuilder::new().property("items", items).required("items").property("next", next).required("next");
        let page = self.register_schema(format!("{}Page", T::name()), page.into());
        self.query::<Paging>().response_schema(200, page)
    }

    pub(super) fn no_content(self) -> Self {
        Self { operation: self.operation.response("204", Response::new("Done.")), ..self }
    }

    pub(super) fn handler<H: Handler<T, ()>, T: 'static>(self, handler: H) -> UtoipaMethodRouter {
        let mut operation = self.operation.build();
        if let Some(word) = self.permission.map(Permission::as_str) {
            let needs = format!("Needs a token with the permission `{word}`.");
            operation.description = Some(operation.description.map_or(needs.clone(), |rest| format!("{needs} {rest}")));
        }
        let router = AllowedInputs::from_operation(&operation, self.permission)
            .enforce_on(on(self.method.to_method_filter(), handler));
        let mut paths = Paths::new();
        paths.add_path_operation(self.path, vec![self.method], operation);
        (self.schemas, paths, router)
    }

    fn body_schema(self, schema: RefOr<Schema>) -> Self {
        let body = RequestBodyBuilder::new()
            .required(Some(Required::True))
            .content(JSON_MEDIA_TYPE, Content::new(Some(schema)));
        Self { operation: self.operation.request_body(Some(body.build())), ..self }
    }

    fn response_schema(self, status: u16, schema: RefOr<Schema>) -> Self {
        let response = ResponseBuilder::new().description("Done.").content(JSON_MEDIA_TYPE, Content::new(Some(schema)));
        Self { operation: self.operation.response(status.to_string(), response), ..self }
    }

    fn schema_ref<T: ToSchema>(&mut self) -> RefOr<Schema> {
        T::schemas(&mut self.schemas);
        self.register_schema(T::name().into_owned(), T::schema())
    }

    /// Generated clients name their types after the schemas.
    fn register_schema(&mut self, name: String, mut schema: RefOr<Schema>) -> RefOr<Schema> {
        // A generated client calls its own class so. The name is released, but generators prefer a title.
        if let ("Client", RefOr::T(Schema::AllOf(client))) = (name.as_str(), &mut schema) {
            client.title = Some("LogoutClient".to_owned());
        }
        self.schemas.push((name.clone(), schema));
        Ref::from_schema_name(name).into()
    }
}

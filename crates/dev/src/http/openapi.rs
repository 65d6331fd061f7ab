//! Generates the OpenAPI document from the route table.

use hyper::Method;
use serde_json::{Value, json};
use utoipa::openapi::path::{HttpMethod, Operation, OperationBuilder, ParameterIn};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::{
    ComponentsBuilder, Content, Info, OpenApiBuilder, Paths, Ref, RefOr, Required, ResponseBuilder, Schema,
};

use crate::cluster::route::{Components, JSON, Route, describe};
use crate::problem::Problem;

pub(super) fn file(routes: &[Route]) -> String {
    let (mut paths, mut components) = (Paths::new(), Components::new());
    for route in routes {
        let method = match route.method {
            Method::PUT => HttpMethod::Put,
            Method::POST => HttpMethod::Post,
            Method::DELETE => HttpMethod::Delete,
            _ => HttpMethod::Get,
        };
        paths.add_path_operation(route.path, vec![method], operation(route, &mut components));
    }
    let problem = describe::<Problem>(&mut components);
    let components = ComponentsBuilder::new().schemas_from_iter(components).schema("Problem", problem);
    let info = Info::new("minikafka control API", env!("CARGO_PKG_VERSION"));
    let file = OpenApiBuilder::new().info(info).paths(paths).components(Some(components.build())).build();
    let mut file = json!(file);
    mark_unsigned(&mut file);
    format!("{file:#}")
}

/// Changes the format of non-negative integers to `uint32` or `uint64`. utoipa describes `u64` as a
/// non-negative `int64`, which covers only half of its range, and does the same for `u32`.
fn mark_unsigned(value: &mut Value) {
    if let Some(format @ ("int32" | "int64")) = value["format"].as_str().filter(|_| value["minimum"] == 0) {
        value["format"] = format!("u{format}").into();
    }
    match value {
        Value::Object(fields) => fields.values_mut().for_each(mark_unsigned),
        Value::Array(items) => items.iter_mut().for_each(mark_unsigned),
        _ => {}
    }
}

fn operation(route: &Route, components: &mut Components) -> Operation {
    let mut parameters = (route.parameters)();
    for parameter in &mut parameters {
        // A route declares all its parameters as query parameters. Those named in the path template are path
        // parameters.
        if route.path.contains(&format!("{{{}}}", parameter.name)) {
            (parameter.parameter_in, parameter.required) = (ParameterIn::Path, Required::True);
        }
    }

    let body = route.body.map(|describe| {
        let schema = describe(components);
        // A missing body is read as `{}`, so the body is optional if all its fields are.
        let required = match &schema {
            RefOr::T(Schema::Object(object)) if object.required.is_empty() => Required::False,
            _ => Required::True,
        };
        RequestBodyBuilder::new().content(JSON, Content::new(Some(schema))).required(Some(required)).build()
    });

    let (content_type, describe_response) = route.response;
    let content = Content::new(describe_response.map(|describe| describe(components)));
    let problem_content = Content::new(Some(Ref::from_schema_name("Problem")));
    OperationBuilder::new()
        .summary(Some(route.summary))
        .parameters(Some(parameters))
        .request_body(body)
        .response("200", ResponseBuilder::new().description("Success").content(content_type, content))
        .response(
            "4XX",
            ResponseBuilder::new()
                .description("The request was rejected")
                .content("application/problem+json", problem_content),
        )
        .build()
}

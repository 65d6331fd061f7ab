//! The OpenAPI file, made from the table of routes.

use hyper::Method;
use utoipa::openapi::path::{HttpMethod, Operation, OperationBuilder, ParameterIn};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::{
    ComponentsBuilder, Content, Info, OpenApiBuilder, Paths, Ref, Required, ResponseBuilder,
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
    file.to_pretty_json().expect("the keys of its maps are text")
}

fn operation(route: &Route, components: &mut Components) -> Operation {
    let mut parameters = (route.parameters)();
    for parameter in &mut parameters {
        if route.path.contains(&format!("{{{}}}", parameter.name)) {
            (parameter.parameter_in, parameter.required) = (ParameterIn::Path, Required::True);
        }
    }
    let body = route.body.map(|describe| {
        let content = Content::new(Some(describe(components)));
        RequestBodyBuilder::new().content(JSON, content).required(Some(Required::True)).build()
    });
    let (content_type, answer) = route.answer;
    let answer = Content::new(answer.map(|describe| describe(components)));
    let refusal = Content::new(Some(Ref::from_schema_name("Problem")));
    OperationBuilder::new()
        .summary(Some(route.summary))
        .parameters(Some(parameters))
        .request_body(body)
        .response("200", ResponseBuilder::new().description("Success").content(content_type, answer))
        .response(
            "4XX",
            ResponseBuilder::new()
                .description("The request was rejected")
                .content("application/problem+json", refusal),
        )
        .build()
}

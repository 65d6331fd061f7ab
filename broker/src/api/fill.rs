//! The macro `fill!`, which builds the error responses for denied requests and for injected errors.

/// Sets fields of the struct `$to`, given the error code `$code`. Each entry ends with a semicolon:
///
/// - `code` sets `error_code`, and `code in field` stores the code in `field` instead.
/// - `error` sets both `error_code` and `error_message`.
/// - `field = value` sets any field.
/// - `list[element in elements] { entries }` appends a struct to `list` for each element, and fills it with
///   the nested entries.
/// - `if (condition) { entries }` applies the nested entries conditionally.
macro_rules! fill {
    ($to:ident, $code:ident,) => {};
    ($to:ident, $code:ident, code; $($rest:tt)*) => {
        fill!($to, $code, code in error_code; $($rest)*);
    };
    ($to:ident, $code:ident, code in $field:ident; $($rest:tt)*) => {
        fill!($to, $code, $field = i16::from($code); $($rest)*);
    };
    ($to:ident, $code:ident, error; $($rest:tt)*) => {
        fill!($to, $code, code; error_message = Some($code.message().into()); $($rest)*);
    };
    ($to:ident, $code:ident, if ($condition:expr) { $($inner:tt)* }; $($rest:tt)*) => {
        if $condition {
            fill!($to, $code, $($inner)*);
        }
        fill!($to, $code, $($rest)*);
    };
    ($to:ident, $code:ident, $field:ident = $value:expr; $($rest:tt)*) => {
        $to.$field = $value;
        fill!($to, $code, $($rest)*);
    };
    ($to:ident, $code:ident, $list:ident[$element:pat in $elements:expr] { $($inner:tt)* }; $($rest:tt)*) => {
        for $element in $elements {
            let added = $crate::api::fill::push_default(&mut $to.$list);
            fill!(added, $code, $($inner)*);
        }
        fill!($to, $code, $($rest)*);
    };
}
pub(super) use fill;

pub(super) fn push_default<T: Default>(list: &mut Vec<T>) -> &mut T {
    let at = list.len();
    list.push(T::default());
    &mut list[at]
}

//! The types that a program can pass as an address.

use std::net::{IpAddr, SocketAddr, SocketAddrV4, SocketAddrV6};

use super::{Endpoint, EndpointError};

/// An address: text (`"HOST:PORT"`), a [`SocketAddr`], an IP address with a port, or an [`Endpoint`].
///
/// To add a type of your own, implement `From` or `TryFrom` for [`Endpoint`].
pub trait IntoEndpoint {
    /// Converts the address. It looks up no name.
    ///
    /// # Errors
    /// The text is not `HOST:PORT`.
    fn into_endpoint(self) -> Result<Endpoint, EndpointError>;
}

impl<T: TryInto<Endpoint, Error: Into<EndpointError>>> IntoEndpoint for T {
    fn into_endpoint(self) -> Result<Endpoint, EndpointError> {
        self.try_into().map_err(Into::into)
    }
}

/// An array, an `Option` or another collection of [addresses](IntoEndpoint).
///
/// Where the type of the items is open, as in `[]` and `[text.parse()?]`, they are [`Endpoint`]s.
pub trait IntoEndpoints {
    /// Converts all addresses.
    ///
    /// # Errors
    /// One of the texts is not `HOST:PORT`.
    fn into_endpoints(self) -> Result<Vec<Endpoint>, EndpointError>;
}

impl<I> IntoEndpoints for I
where
    I: IntoIterator<Item: IntoEndpoint>,
    dyn Infer<Endpoint, Unit = ()>: Infer<I::Item, Unit = ()>,
{
    fn into_endpoints(self) -> Result<Vec<Endpoint>, EndpointError> {
        self.into_iter().map(IntoEndpoint::into_endpoint).collect()
    }
}

/// Gives a type parameter a default, so that `seeds([address.into()])` compiles beside `seeds(["text"])`.
///
/// `dyn Infer<A>: Infer<B>` holds for every `B`. If `B` is unknown, the compiler takes the associated type
/// from the trait object itself, and so infers `A`. The language does not promise that: a test below
/// guards it.
pub(crate) trait Infer<T> {
    type Unit;
}

impl<T, U: ?Sized> Infer<T> for U {
    type Unit = ();
}

/// An [address](IntoEndpoint) to listen on, or `None` for a node that only dials.
///
/// The compiler infers `Kind`, which only keeps the implementations apart.
#[diagnostic::on_unimplemented(
    note = "pass text such as \"0.0.0.0:4444\" without parsing it, a `SocketAddr`, an `Endpoint`, or `None`"
)]
pub trait IntoListenAddress<Kind> {
    /// Converts the address. It looks up no name.
    ///
    /// # Errors
    /// The text is not `HOST:PORT`.
    fn into_listen_address(self) -> Result<Option<Endpoint>, EndpointError>;
}

impl<T: Into<Option<Endpoint>>> IntoListenAddress<Option<Endpoint>> for T {
    fn into_listen_address(self) -> Result<Option<Endpoint>, EndpointError> {
        Ok(self.into())
    }
}

/// A blanket implementation would make `Endpoint` itself ambiguous.
macro_rules! listen_addresses {
    ($($address:ty),*) => {$(
        impl IntoListenAddress<Endpoint> for $address {
            fn into_listen_address(self) -> Result<Option<Endpoint>, EndpointError> {
                self.into_endpoint().map(Some)
            }
        }
    )*};
}

listen_addresses!(&str, &&str, String, &String, &Endpoint);
listen_addresses!(SocketAddr, &SocketAddr, SocketAddrV4, SocketAddrV6, (IpAddr, u16));

impl From<&Self> for Endpoint {
    fn from(endpoint: &Self) -> Self {
        endpoint.clone()
    }
}

impl From<&SocketAddr> for Endpoint {
    fn from(address: &SocketAddr) -> Self {
        (*address).into()
    }
}

impl From<SocketAddrV6> for Endpoint {
    fn from(address: SocketAddrV6) -> Self {
        SocketAddr::V6(address).into()
    }
}

impl From<(IpAddr, u16)> for Endpoint {
    fn from(address: (IpAddr, u16)) -> Self {
        SocketAddr::from(address).into()
    }
}

macro_rules! texts {
    ($($text:ty),*) => {$(
        impl TryFrom<$text> for Endpoint {
            type Error = EndpointError;

            /// Parses `HOST:PORT`.
            fn try_from(text: $text) -> Result<Self, Self::Error> {
                text.parse()
            }
        }
    )*};
}

texts!(&&str, String, &String);

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "127.0.0.1:4444";

    fn seeds(seeds: impl IntoEndpoints) -> Vec<Endpoint> {
        seeds.into_endpoints().unwrap()
    }

    fn listen<Kind>(address: impl IntoListenAddress<Kind>) -> Option<Endpoint> {
        address.into_listen_address().unwrap()
    }

    #[test]
    fn text_and_socket_addresses_are_addresses() {
        let (socket, endpoint): (SocketAddr, Endpoint) =
            (TEXT.parse().unwrap(), TEXT.parse().unwrap());
        let (texts, sockets) = (vec![TEXT.to_owned()], vec![socket]);
        let lists = [seeds([TEXT]), seeds([TEXT].iter()), seeds(&texts), seeds(&sockets)];
        for list in lists.into_iter().chain([seeds(texts), seeds(sockets), seeds(Some(socket))]) {
            assert_eq!(seeds(&list), std::slice::from_ref(&endpoint));
        }
        let pair = (socket.ip(), socket.port());
        for address in [listen(TEXT), listen(TEXT.to_owned()), listen(socket), listen(pair)] {
            assert_eq!(address.as_ref(), Some(&endpoint));
        }
        assert!(matches!([TEXT, "host"].into_endpoints(), Err(EndpointError::Port { .. })));
        assert!(matches!("host".into_listen_address(), Err(EndpointError::Port { .. })));
    }

    #[test]
    fn an_open_type_is_inferred_to_be_an_endpoint() -> Result<(), EndpointError> {
        fn generic(
            list: impl IntoIterator<Item = Endpoint>,
            address: impl Into<Option<Endpoint>>,
        ) -> bool {
            seeds(list).pop() == listen(address)
        }
        let (socket, endpoint): (SocketAddr, Endpoint) = (TEXT.parse().unwrap(), TEXT.parse()?);
        let parsed = [TEXT].into_iter().map(str::parse).collect::<Result<Vec<_>, _>>()?;
        for list in [
            seeds([socket.into()]),
            seeds([TEXT.parse()?]),
            seeds(vec![TEXT.parse().unwrap()]),
            seeds(TEXT.parse::<SocketAddr>().ok().map(Into::into)),
            seeds([socket].iter().map(|socket| (*socket).into())),
            seeds(parsed),
        ] {
            assert_eq!(list, std::slice::from_ref(&endpoint));
        }
        assert!(seeds([]).is_empty() && seeds(None).is_empty() && seeds(Vec::new()).is_empty());
        assert_eq!(listen(None), None);
        assert_eq!(listen(Some(socket.into())), listen(endpoint.clone()));
        assert_eq!(listen(Some(TEXT.parse()?)), listen(&endpoint));
        assert!(generic([endpoint.clone()], endpoint));
        Ok(())
    }
}
